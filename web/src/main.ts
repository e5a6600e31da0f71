// SPDX-License-Identifier: Apache-2.0
/* The dashboard of one node: once a second it asks who is there and how much is and says in a sentence what is
 * wrong, until it is not. While nobody looks it asks nothing: a browser has six connections for all of its tabs. */
import { showActivity } from './activity';
import { closeBudgets, updateBudgets } from './budgets';
import { increment } from './changes';
import { fillIn, notice } from './dialogs';
import { at, setText, tell } from './dom';
import { refreshList, stopWatching } from './list';
import { askForLogin } from './login';
import { showMembers, verdictOn } from './members';
import { parseMetrics, type Metrics } from './metrics';
import { shown } from './names';
import { duration, grouped, typedInteger } from './numbers';
import { closeReport, updateReport } from './report';
import { showShards } from './shards';
import { changeView, onViewChange, view } from './view';
import { Failure, ask, askText, refusal, type Cluster, type Shard } from './wire';

const PERIOD_MS = 1000;

let node = location.host; // until it has said its name
let shownAt = ''; // time of the last successful poll

/** What a node that answers has to complain of. */
function complaint(cluster: Cluster, metrics: Metrics): string {
  if (metrics.get('quipu_writes_refused') === 1) {
    return `${node} is refusing writes: its disk is full or it is shutting down. Send writes to another node.`;
  }
  if (cluster.clock === 'off') {
    const off = duration(Math.abs(cluster.clock_ahead_ms));
    const side = cluster.clock_ahead_ms > 0 ? 'ahead of' : 'behind';
    return `The clock of ${node} is ${off} ${side} ${cluster.clock_effect ?? 'its peers'}. Check NTP.`;
  }
  return '';
}

let isConnected = false; // the last poll succeeded

/** A page's first section is also the value of its button. */
const KEYS = {
  show: '', sections: ['counters', 'members', 'activity', 'same'], update: refreshList, close: stopWatching,
};
const PAGES = [
  KEYS,
  { show: 'budgets', sections: ['budgets'], update: updateBudgets, close: closeBudgets },
  { show: 'usage', sections: ['report'], update: updateReport, close: closeReport },
];

/** Only the page that is shown asks the node for its data. */
function showPage(): void {
  const current = PAGES.find(({ show }) => show === view.show) ?? KEYS;
  for (const page of PAGES) {
    for (const id of page.sections) at(id).hidden = page !== current;
    if (page !== current) page.close();
  }
  for (const button of at('jumps').querySelectorAll('button')) {
    button.ariaCurrent = button.value === current.sections[0] ? 'page' : null;
  }
  if (isConnected) current.update();
}

function show(cluster: Cluster, metrics: Metrics): void {
  node = cluster.node;
  document.body.classList.remove('stale');
  at('jumps').hidden = false;
  setText(at('node'), node);
  setText(at('cluster'), `cluster ${cluster.cluster}`);
  const { mood, text } = verdictOn(cluster);
  at('verdict').className = mood;
  setText(at('verdict'), text);
  document.title = `${mood === 'bad' ? '(!) ' : ''}${node} · Quipu`;
  tell(at('trouble'), complaint(cluster, metrics));
  showMembers(cluster);
  showActivity(cluster, metrics);
  isConnected = true;
  showPage();
  shownAt = new Date().toLocaleTimeString('en-GB');
}

function showFailure(failure: Failure): void {
  const since = shownAt ? `; the data below is from ${shownAt}` : '';
  const reason = failure.status === 0 ? 'is not responding' : `returned an error: ${failure.message}`;
  tell(at('trouble'), `${node} ${reason}. Retrying${since}.`);
  document.title = `(!) ${node} · Quipu`;
  document.body.classList.toggle('stale', since !== '');
}

let isOnlyShard = false; // a data directory keeps its slots, so there is no need to ask again

async function lookAtShards(): Promise<void> {
  if (isOnlyShard) return;
  const { shards } = await ask<{ shards: Shard[] }>('v1/shards');
  isOnlyShard = shards.length === 1;
  showShards(shards);
}

async function look(): Promise<void> {
  try {
    const [cluster, metrics] = await Promise.all([ask<Cluster>('v1/cluster'), askText('metrics'), lookAtShards()]);
    show(cluster, parseMetrics(metrics));
  } catch (failure) {
    if (!(failure instanceof Failure)) throw failure;
    stopWatching();
    isConnected = false;
    if (failure.status !== 401) return showFailure(failure);
    PAGES.forEach((page) => page.close()); // the next user may see other meters and budgets
    await askForLogin();
  }
}

function visible(): Promise<void> {
  if (!document.hidden) return Promise.resolve();
  stopWatching();
  return new Promise((resolve) => {
    document.addEventListener('visibilitychange', () => resolve(), { once: true });
  });
}

async function run(): Promise<never> {
  for (;;) {
    await visible();
    await look();
    await new Promise((resolve) => setTimeout(resolve, PERIOD_MS));
  }
}

at('new').addEventListener('click', () => {
  void fillIn('create', async (entries) => {
    const delta = typedInteger(String(entries.get('delta')));
    if (delta === undefined) return 'The initial value must be a signed 64-bit integer.';
    try {
      const value = await increment({ name: String(entries.get('name')) }, delta);
      notice(`${shown(value)} is now ${grouped(value.value)}.`);
    } catch (failure) {
      return refusal(failure);
    }
    return '';
  });
});

// Links would replace the view in the URL.
for (const button of at('jumps').querySelectorAll('button')) {
  button.addEventListener('click', () => {
    changeView({ show: PAGES.find(({ sections }) => sections.includes(button.value))?.show ?? '' });
    if (!button.ariaCurrent) at(button.value).scrollIntoView({ block: 'start' });
  });
}

let shownPage = view.show;
onViewChange(() => {
  if (shownAt && (view.show || shownPage)) showPage();
  shownPage = view.show;
});

at('create-no').addEventListener('click', () => at<HTMLDialogElement>('create').close());

at('verify').addEventListener('click', async () => {
  const output = at('digest');
  setText(output, 'Computing …');
  try {
    const { digest, counters } = await ask<{ digest: string; counters: number }>('v1/verify');
    const time = new Date().toLocaleTimeString('en-GB');
    setText(output, `${digest.replace(/.{4}(?=.)/g, '$& ')} over ${grouped(counters)} counters, at ${time}`);
  } catch (failure) {
    const isLimited = failure instanceof Failure && failure.status === 403;
    setText(output, isLimited ? 'The digest requires read access to all counters.' : refusal(failure));
  }
});

void run();
