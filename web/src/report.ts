// SPDX-License-Identifier: Apache-2.0
/* report: the Usage page, with the totals of many meters for one period. Reading them all takes the node a while, so it
 * loads when the view changes or the user asks, and not periodically. */
import { Bars } from './bars';
import { downloadTotals } from './csv';
import { at, make, setText, tell } from './dom';
import { escaped } from './names';
import { counted, digitsOf, grouped } from './numbers';
import { PRESETS, minuteText, parseMinute, periodText, type Range, type Step } from './periods';
import { readTotals, type MeterTotal, type Totals } from './totals';
import { changeView, databaseOptions, select, view } from './view';
import { Failure, nodeTime } from './wire';
import { clockOf, zoneNames, type Clock } from './zones';

const PAGE = 50;
const HOUR_MS = 3_600_000;
const ALIGNED_PLACES_MAX = 4;

const form = at<HTMLFormElement>('report-form');
const input = (name: string) => form.elements.namedItem(name) as HTMLInputElement;
const menu = (name: string) => form.elements.namedItem(name) as HTMLSelectElement;
const bars = new Bars();

let totals: Totals | undefined;
let first = 0; // index of the page's first meter
let loaded = ''; // the view that is shown or being read
let request: AbortController | undefined;

/** In local time. The step gives about a hundred bars at most, since each meter's are sent. */
function rangeOfView(clock: Clock): Range {
  const preset = PRESETS.find(({ name }) => name === menu('period').value);
  const { from, to } = preset?.range(clock(nodeTime())) ?? { from: parseMinute(view.start), to: parseMinute(view.end) };
  const hours = (to - from) / HOUR_MS;
  const finest = hours <= 2 && !menu('round').value ? 'minute' : 'hour';
  return { from, to, step: hours <= 72 ? finest : hours <= 24 * 100 ? 'day' : 'month' };
}

function showRows(): void {
  const meters = totals?.meters ?? [];
  const page = meters.slice(first, first + PAGE);
  const size = (amount = 0n): number => Math.abs(Number(amount));
  const largest = Math.max(1, size(meters[0]?.amount), size(meters.at(-1)?.amount));
  const places = Math.max(0, ...page.map(({ amount }) => digitsOf(amount).split('.')[1]?.length ?? 0));
  const marksRows = meters.some((meter) => meter.isComplete);
  const row = ({ label, amount, isComplete }: MeterTotal): Element => {
    const share = make('span', { class: amount < 0n ? 'share below' : 'share', hidden: amount === 0n });
    share.style.width = `${(100 * size(amount)) / largest}%`;
    const mark = marksRows && !isComplete ? [make('small', { class: 'uneasy' }, 'not complete')] : [];
    return make('tr', {}, make('th', { scope: 'row' }, make('bdi', {}, label), ...mark), make('td', {}, share),
      make('td', { class: 'number' }, grouped(digitsOf(amount, Math.min(places, ALIGNED_PLACES_MAX)))));
  };
  at('report-rows').replaceChildren(...page.map(row));
  at('report-pages').hidden = meters.length <= PAGE;
  setText(at('report-range'), `${grouped(first + 1)} to ${grouped(first + page.length)} of ${grouped(meters.length)}`);
  at<HTMLButtonElement>('report-back').disabled = first === 0;
  at<HTMLButtonElement>('report-next').disabled = first + PAGE >= meters.length;
}

/** Removes the totals, which must never be taken for those of another view. */
function showMessage(text: string, offersRounding = false): void {
  totals = undefined;
  at('report-result').hidden = true;
  at('report-rounding').hidden = !offersRounding;
  tell(at('report-message'), text);
}

function showTotals(read: Totals, zone: string, clock: Clock, step: Step): void {
  const inShard = read.shard && ` in shard ${read.shard}`;
  if (read.meters.length === 0) {
    const hint = 'A pattern must match the whole name, as in usage:*';
    if (view.match) return showMessage(`No meters match${inShard}. ${hint}`);
    return showMessage(`No meters yet${inShard}. Run: quipu record usage:acme 1`);
  }
  showMessage(zone === view.tz ? '' : `These are days in UTC, because the node no longer has the hours that ${view.tz} `
    + 'needs for this period. To keep hours longer, raise --meter-hour-retention.');
  [totals, first] = [read, 0];
  at('report-result').hidden = false;
  const moment = (time: number): Element => make('span', {}, periodText(clock(time), 'minute'));
  const isRounded = menu('round').value !== '';
  setText(at('report-sum'), `Sum ${grouped(digitsOf(read.sum))}${inShard}`);
  at('report-scope').replaceChildren(`${counted(read.meters.length, 'meter')}, `, moment(read.from), ' to ',
    moment(read.to), ` ${zone}${isRounded ? ', rounded' : ''}`);
  const state = read.incomplete ? `Not complete: ${read.incomplete}.` : `Complete${inShard}.`;
  setText(at('report-state'), read.shard ? `${state} For all shards, run quipu usage.` : state);
  at('report-state').className = read.incomplete || read.shard ? 'uneasy' : 'good';
  setText(at('report-column'), read.incomplete ? 'Total so far' : 'Total');
  const shift = isRounded && step !== 'hour' ? HOUR_MS - 1 : 0; // a rounded day may start on the evening before
  bars.show(read.buckets.map((bucket) => ({ ...bucket, start: clock(bucket.start) + shift })), step);
  showRows();
}

function showFailure({ message }: Failure): void {
  if (!message.includes('round=hour')) return showMessage(`Cannot show this period: ${message}.`);
  showMessage('This period needs usage by the minute, which the node no longer has. Rounding moves its bounds back to '
    + 'whole hours of UTC, so consecutive periods still count each event once. For exact bounds in future, raise '
    + '--meter-minute-retention.', true);
}

/** Falls back to UTC if the period starts before the hours that the node keeps. */
async function load(zone = view.tz): Promise<void> {
  request?.abort();
  const { signal } = (request = new AbortController());
  const clock = clockOf(zone);
  if (!clock) return showMessage('Unknown time zone. Enter a name such as Europe/Berlin, or an offset such as +02:00.');
  const { from, to, step } = rangeOfView(clock);
  for (const [field, time] of [[input('start'), from], [input('end'), to]] as const) {
    const text = Number.isNaN(time) ? '' : minuteText(time);
    if (field.value !== text) field.value = text; // setting it would interrupt the user's typing
  }
  if (!(from < to)) return showMessage('Enter a start, and an end that is after it.');
  const [match, tz] = [view.match, zone].map((name) => escaped({ name }));
  const query = `match=${match}&from=${minuteText(from)}&to=${minuteText(to)}&step=${step}&tz=${tz}`;
  showMessage('Reading …');
  try {
    const read = await readTotals(`${query}&round=${menu('round').value}`, signal, (count) => {
      if (!signal.aborted) showMessage(`Reading … ${counted(count, 'meter')} so far`);
    });
    if (!signal.aborted) showTotals(read, zone, clock, step);
  } catch (failure) {
    if (!(failure instanceof Failure)) throw failure;
    if (signal.aborted) return;
    if (zone !== 'UTC' && failure.message.includes('use whole days in UTC')) return load('UTC');
    showFailure(failure);
  }
}

/** Call while the page is shown and the node responds, and when the view has changed. */
export function updateReport(): void {
  const id = JSON.stringify([view.match, view.db, view.period, view.start, view.end, view.tz, view.round]);
  if (id === loaded) return;
  loaded = id;
  for (const field of ['match', 'tz'] as const) input(field).value = view[field];
  for (const field of ['db', 'period', 'round'] as const) select(menu(field), view[field]);
  void load();
}

/** The next update reads the totals again. */
export function closeReport(): void {
  request?.abort();
  loaded = '';
  showMessage('');
}

function applyForm(): void {
  const isCustom = menu('period').value === 'custom';
  const [start = '', end = ''] = isCustom ? [input('start').value, input('end').value] : [];
  changeView({
    match: input('match').value, db: menu('db').value, period: menu('period').value, start, end,
    tz: input('tz').value.trim() || 'UTC', round: menu('round').value,
  }, isCustom && view.period === 'custom' ? 'replace' : 'push');
}

function turn(pages: number): void {
  first += pages * PAGE;
  showRows();
  at('report-table').scrollIntoView({ block: 'start' });
}

at('report-chart').append(bars.element);
at('zones').append(...zoneNames().map((name) => new Option(name)));
menu('db').append(...databaseOptions());
menu('period').append(...PRESETS.map(({ name, label }) => new Option(label, name)), new Option('Custom', 'custom'));
form.addEventListener('change', applyForm);
form.addEventListener('submit', (event) => {
  event.preventDefault();
  closeReport();
  applyForm();
  updateReport();
});
at('report-rounding').addEventListener('click', () => changeView({ round: 'hour' }));
at('report-download').addEventListener('click', () => totals && downloadTotals(totals));
at('report-back').addEventListener('click', () => turn(-1));
at('report-next').addEventListener('click', () => turn(1));
