// SPDX-License-Identifier: Apache-2.0
/* list: the table of keys, with its search and pages. The controls change the view, and the view drives the table. */
import { Catalog, isPattern } from './catalog';
import { arrange, at, onTyped, setText, tell } from './dom';
import { TYPE_NAMES, type Key } from './key';
import { shown, type Named } from './names';
import { grouped } from './numbers';
import { countPrefixes, showPrefixes } from './prefixes';
import { ROWS_MAX } from './ranking';
import { Row } from './row';
import { changeView, databaseOptions, onViewChange, select, view } from './view';
import { selectDatabase } from './wire';

const PAGE = 50;
const BASE64 = /^(?=.)(?:[a-z\d+/]{4})*(?:[a-z\d+/]{2}==|[a-z\d+/]{3}=)?$/i;
const CLOSED = { key: '', key_base64: '' };
const NEW_SEARCH = { ...CLOSED, page: '1' };

const filter = at<HTMLInputElement>('prefix');
const menus = {
  type: at<HTMLSelectElement>('type'),
  db: at<HTMLSelectElement>('database'),
  sort: at<HTMLSelectElement>('order'),
};
const body = at('list').querySelector('tbody') as Element;
const isTyping = onTyped(filter, () => {
  changeView({ ...NEW_SEARCH, filter: filter.value }, view.filter ? 'replace' : 'push');
});

let catalog: Catalog;
let searched = ''; // identifies the catalog's search
let rows = new Map<Key, Row>();
let first = 0; // index of the page's first key
let isPaused = true; // the node does not respond, or nobody looks

function openKey(): Named | undefined {
  if (view.key) return { name: view.key };
  return BASE64.test(view.key_base64) ? { name_base64: view.key_base64 } : undefined;
}

function toggle({ entry }: Key, opens: boolean): void {
  changeView(opens ? { key: entry.name ?? '', key_base64: entry.name_base64 ?? '' } : CLOSED);
}

/** Rows must not move while the user points at them or works in one. */
function isInUse(): boolean {
  const isHovered = matchMedia('(hover: hover)').matches && body.matches(':hover');
  return isHovered || [...rows.values()].some((row) => row.isOpen);
}

function emptyText(): string {
  const { filter, type, sort } = catalog.search;
  if (catalog.error) return `Cannot list the keys: ${catalog.error}.`;
  if (rows.size > 0) return '';
  if (catalog.isLoading) return 'Searching …';
  if (catalog.omitted > 0) return '';
  if (sort === 'rejections') return 'No request for these keys or budgets was rejected in the last minute.';
  const [text, keys] = [shown({ name: filter }), type === 'all' ? 'keys' : 'keys of this type'];
  if (isPattern(filter)) return `No ${keys} match the pattern "${text}".`;
  if (text) return `No ${keys} match the prefix "${text}". To search anywhere in the name, type *${text}*`;
  if (menus.db.value !== '0' || type !== 'all') return `Database ${menus.db.value} has no ${keys}.`;
  return `No keys yet. Create a counter here, or run: quipu incr visits --node ${at('node').textContent}`;
}

function coverageText(isLastPage: boolean): string {
  const missing = catalog.missingNodes;
  const isCut = isLastPage && catalog.matched > ROWS_MAX;
  return [
    missing.length > 0 ? `Requests and rejections do not include ${missing.join(', ')}.` : '',
    isCut ? `The list ends after the first ${grouped(ROWS_MAX)} in this order. Filter to find other keys.` : '',
  ].join(' ').trim();
}

/** An empty search may have been meant for a budget's name, which is not a key. */
function showLeftOut(count: number, isEmptySearch: boolean): void {
  setText(at('left-out'), count > 0 ? `Keys of budgets are hidden (${grouped(count)}).` : '');
  setText(at('to-budgets'), count > 0 ? 'Show the budgets' : 'Search the budgets');
  at('budget-keys').hidden = count === 0 && !isEmptySearch;
}

/** A key that the URL names comes first if it is not on the page. */
function showRows(page: Key[]): void {
  const named = openKey();
  const open = named && catalog.find(named);
  const keys = open && !page.includes(open) ? [open, ...page] : page;
  for (const [key, row] of rows) if (!keys.includes(key)) row.update(undefined, false);
  rows = new Map(keys.map((key) => [key, rows.get(key) ?? new Row(key, (opens) => toggle(key, opens))]));
  if (!isPaused) catalog.watch(open ? [...new Set([open, ...keys])] : keys);
  const place = (): void => arrange(body, [...rows.values()].flatMap((row) => row.elements));
  place();
  rows.forEach((row, key) => row.update(catalog.figuresOf(key), key === open));
  place();
  if (!isPaused) rows.forEach((row) => void row.refreshMonth());
}

function render(holdsOrder = isInUse()): void {
  const keys = catalog.ranked().slice(0, ROWS_MAX);
  const total = catalog.matched > ROWS_MAX ? catalog.matched : keys.length;
  const lastPage = Math.max(1, Math.ceil(keys.length / PAGE));
  first = (Math.min(Math.max(1, parseInt(view.page) || 1), lastPage) - 1) * PAGE;
  const page = keys.slice(first, first + PAGE);
  const held = holdsOrder ? [...rows.keys()].filter((key) => key.exists || page.includes(key)) : [];
  showRows([...new Set([...held, ...page])].slice(0, Math.max(PAGE, held.length)));
  const prefixes = catalog.prefixes ?? countPrefixes(catalog.search.filter, keys);
  showPrefixes(catalog.search.filter, prefixes, (filter) => changeView({ ...NEW_SEARCH, filter }));
  at('list').hidden = rows.size === 0;
  setText(at('held'), held.length > 1 ? '(order paused)' : '');
  setText(at('total'), catalog.isLoading ? '' : grouped(total));
  tell(at('empty'), emptyText());
  showLeftOut(catalog.omitted, view.filter !== '' && !catalog.isLoading && keys.length === 0);
  tell(at('more'), coverageText(first + PAGE >= keys.length));
  at('pages').hidden = keys.length <= PAGE;
  setText(at('range'), `${grouped(first + 1)} to ${grouped(first + page.length)} of ${grouped(total)}`);
  at<HTMLButtonElement>('back').disabled = first === 0;
  at<HTMLButtonElement>('next').disabled = first + PAGE >= keys.length;
}

let shownPage = '';

function showView(): void {
  const search = { filter: view.filter, type: select(menus.type, view.type), sort: select(menus.sort, view.sort) };
  const id = JSON.stringify([search, select(menus.db, view.db)]);
  const isSamePage = id === searched && view.page === shownPage;
  if (!isTyping()) filter.value = view.filter;
  if (id !== searched) {
    if (searched) catalog.stop();
    selectDatabase(menus.db.value);
    // The first answers may reorder the rows under the pointer, or the order of an unfinished search would stay.
    let answers = 0;
    catalog = new Catalog(search, () => render(++answers > 2 && isInUse()));
    if (!isPaused) catalog.tick();
  }
  [searched, shownPage] = [id, view.page];
  render(isSamePage);
}

/** Call about once a second while the node responds. */
export function refreshList(): void {
  isPaused = false;
  catalog.tick();
  render();
}

/** The next refresh resumes. */
export function stopWatching(): void {
  isPaused = true;
  catalog.stop();
}

function turn(pages: number): void {
  changeView({ ...CLOSED, page: String(first / PAGE + 1 + pages) });
  at('counters').scrollIntoView({ block: 'start' });
}

menus.db.append(...databaseOptions());
menus.type.append(...Object.entries(TYPE_NAMES).map(([type, name]) => new Option(name, type)));
for (const [field, menu] of Object.entries(menus)) {
  menu.addEventListener('change', () => changeView({ ...NEW_SEARCH, [field]: menu.value }));
}
at('back').addEventListener('click', () => turn(-1));
at('next').addEventListener('click', () => turn(1));
at('to-budgets').addEventListener('click', () => {
  const budgets = at('left-out').textContent ? '' : view.filter; // a filter that matches keys may not match the names
  changeView({ show: 'budgets', budgets, below: '', budget: '', budget_page: '1' });
});
onViewChange(showView);
showView();
