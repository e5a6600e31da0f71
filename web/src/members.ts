// SPDX-License-Identifier: Apache-2.0
/* members: who is there as this node sees it, and the one sentence that says whether somebody has to get up. */
import { arrange, at, make, setText } from './dom';
import { bytes, counted, duration } from './numbers';
import type { Cluster, Member, Strict } from './wire';

const HEARD_NOW_MS = 2000;
const SHORT_NAME_MAX = 21; // any IPv4 address and port; longer names may wrap
const LAG_MS_MAX = 5000; // under load somebody is always some milliseconds behind

const STATES: Record<Member['state'], string> = {
  joining: 'joining',
  alive: 'alive',
  indirect: 'indirect',
  down: 'down',
  left: 'left',
};

const rows = new Map<string, HTMLTableRowElement>();

/** Its own dashboard; where the name is no address it is only a name. */
export function linkTo(node: string, text = node): Node {
  const address = `${location.protocol}//${node}/`;
  return URL.canParse(address) ? make('a', { href: address }, text) : document.createTextNode(text);
}

function newRow(node: string, isSelf: boolean): HTMLTableRowElement {
  const row = make('tr', { role: 'row' }, make('th', { role: 'rowheader', scope: 'row' }));
  row.cells[0]?.classList.toggle('short', node.length <= SHORT_NAME_MAX);
  row.cells[0]?.append(isSelf ? node : linkTo(node));
  for (const label of ['', 'consistency', 'region', 'version', 'memory', 'disk', 'free', 'round trip', 'seen', 'lag']) {
    row.append(make('td', { role: 'cell', 'data-label': label, ...(label ? { class: 'number' } : {}) }));
  }
  return row;
}

function roundTrip(ms: number): string {
  return ms === 0 ? '' : `${ms < 10 ? ms.toFixed(1) : ms.toFixed(0)} ms`;
}

function resourcesOf(member: Member): string[] {
  const hasDisk = Boolean(member.disk_bytes || member.disk_free_bytes);
  const disk = [member.disk_bytes, member.disk_free_bytes].map((size) => (hasDisk ? bytes(size ?? 0) : '–'));
  const settings = [member.consistency, member.region, member.version].map((text) => text ?? '–');
  return [...settings, member.memory_bytes ? bytes(member.memory_bytes) : '–', ...disk];
}

/** The cells after the name. */
function cellsOf(member: Member, isSelf: boolean): string[] {
  const role = (member.primary ? ', primary' : '') + (member.voter ? ', voter' : '');
  if (isSelf) return [`this node${role}`, ...resourcesOf(member), '', '', ''];
  const heard = member.last_heard_ms < HEARD_NOW_MS ? 'now' : `${duration(member.last_heard_ms)} ago`;
  const lag = member.lag_entries === 0 ? 'none' : `${counted(member.lag_entries, 'change')}`;
  const hasLeft = member.state === 'left';
  const rtt = member.state === 'alive' ? roundTrip(member.rtt_ms) : '';
  const state = member.relay ? `relayed by ${member.relay}` : STATES[member.state];
  return [state + role, ...resourcesOf(member), rtt, heard, hasLeft ? '' : lag];
}

function votersText(strict: Strict): string {
  const refusal = strict.available ? '' : `unavailable: ${strict.reason}`;
  if (strict.voters_chosen) {
    const spare = `${strict.failures_tolerated || 'no'} more may fail`;
    return `${counted(strict.voters, 'voter')}, ${strict.reachable} reachable, ${refusal || spare}`;
  }
  if (strict.available && strict.voters === 1) return 'this node will be the only voter';
  return refusal || 'voters not chosen yet; all members must be upgraded and connected';
}

export function showMembers(cluster: Cluster): void {
  setText(at('voters'), cluster.strict ? `Strict commands in this region: ${votersText(cluster.strict)}.` : '');
  const members = [...cluster.members].sort((a, b) => a.node.localeCompare(b.node, 'en', { numeric: true }));
  for (const member of members) {
    const isSelf = member.node === cluster.node;
    const row = rows.get(member.node) ?? newRow(member.node, isSelf);
    rows.set(member.node, row);
    row.className = isSelf ? 'self' : member.state;
    row.classList.toggle('relayed', Boolean(member.relay));
    cellsOf(member, isSelf).forEach((text, i) => setText(row.cells[i + 1] as Element, text));
  }
  const body = at('members').querySelector('tbody') as Element;
  arrange(body, members.map((member) => rows.get(member.node) as Element));
}

function listed(members: Member[]): string {
  const names = members.slice(0, 3).map((member) => member.node);
  return members.length > 3 ? `${names.join(', ')} and ${members.length - 3} more` : names.join(' and ');
}

/** About this node's clock and its long waits. A clock that is off has a banner of its own. */
function warningsOf(cluster: Cluster): string[] {
  const warnings = cluster.waits.flatMap(({ warning }) => warning ?? []);
  if (cluster.clock_skew_ms !== 0 && cluster.clock !== 'off') {
    const skew = `${Math.round(Math.abs(cluster.clock_skew_ms) / 1000)} s`;
    const side = cluster.clock_skew_ms > 0 ? 'ahead of' : 'behind';
    warnings.push(`this node's clock is about ${skew} ${side} ${cluster.clock_effect ?? 'its peers'}; check NTP`);
  }
  return warnings.map((text) => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`);
}

/** Worst news first. */
export function verdictOn(cluster: Cluster): { mood: 'good' | 'uneasy' | 'bad'; text: string } {
  const all = cluster.members.filter((member) => member.state !== 'left');
  const others = all.filter((member) => member.node !== cluster.node);
  const those = (state: Member['state']): Member[] => others.filter((member) => member.state === state);
  const down = those('down');
  const indirect = others.filter((member) => member.state === 'indirect' || member.relay);
  const joining = those('joining');
  const late = others.filter((member) => member.lag_ms > LAG_MS_MAX);
  const is = (members: Member[]): string => (members.length === 1 ? 'is' : 'are');
  if (cluster.strict?.used && !cluster.strict.available) {
    const absent = cluster.members.filter(({ voter, state }) => voter && (state === 'down' || state === 'left'));
    const names = absent.length > 0 ? ` ${listed(absent)} ${is(absent)} unreachable.` : '';
    return { mood: 'bad', text: `Strict commands and budgets are refused: ${cluster.strict.reason}.${names}` };
  }
  if (down.length > 0) {
    const rest = down.length === others.length ? 'This node keeps' : 'The other nodes keep';
    const back = down.length === 1 ? 'It catches' : 'They catch';
    return { mood: 'bad', text: `${listed(down)} ${is(down)} down. ${back} up on reconnecting. ${rest} serving.` };
  }
  if (indirect.length > 0) {
    const text = `${listed(indirect)} ${is(indirect)} reachable only through other members. Check the network.`;
    return { mood: 'uneasy', text };
  }
  const warnings = warningsOf(cluster);
  if (warnings.length > 0) return { mood: 'uneasy', text: warnings.join(' ') };
  if (joining.length > 0) return { mood: 'uneasy', text: `${listed(joining)} ${is(joining)} joining.` };
  if (late.length > 0) {
    return { mood: 'uneasy', text: `${listed(late)} ${is(late)} catching up with this node's writes.` };
  }
  if (others.length === 0) return { mood: 'good', text: 'This node is running with no peers.' };
  return { mood: 'good', text: `All ${all.length} members are up and replicating.` };
}
