// SPDX-License-Identifier: Apache-2.0
/* view: what the page shows, kept in the URL's fragment so that it can be reloaded, shared and undone with Back. The
 * fragment keeps key names out of the logs of proxies. */

const DATABASES = 16;
const DEFAULTS = {
  show: '', // or 'budgets' or 'usage'
  filter: '',
  type: 'all',
  db: '0',
  sort: 'requests',
  page: '1',
  key: '', // of the open row
  key_base64: '',
  range: '24h', // this and the next three: of an open meter
  from: '',
  to: '',
  step: '',
  budgets: '', // this filter and the next four: of the Budgets page
  below: '', // an amount, as it was typed
  budget_sort: 'name',
  budget_page: '1',
  budget: '', // the label of the open row
  match: '', // this and the rest: of the Usage page
  period: 'month',
  start: '',
  end: '',
  tz: 'UTC',
  round: '',
};

export type View = typeof DEFAULTS;

const FIELDS = Object.keys(DEFAULTS) as (keyof View)[];
const listeners: (() => void)[] = [];

function readUrl(): View {
  const given = new URLSearchParams(location.hash.slice(1));
  return Object.fromEntries(FIELDS.map((field) => [field, given.get(field) ?? DEFAULTS[field]])) as View;
}

/** Any field may hold any text, since people edit URLs. */
export let view = readUrl();

function show(): void {
  view = readUrl();
  listeners.forEach((listener) => listener());
}

/** Typing replaces the history's entry, so that Back does not undo it letter by letter. */
export function changeView(change: Partial<View>, history: 'push' | 'replace' = 'push'): void {
  const next = { ...view, ...change };
  const changed = FIELDS.filter((field) => next[field] !== DEFAULTS[field]).map((field) => [field, next[field]]);
  const fragment = changed.length > 0 ? `#${new URLSearchParams(changed)}`.replaceAll('%3A', ':') : '';
  if (fragment === location.hash) return;
  window.history[`${history}State`](null, '', location.pathname + location.search + fragment);
  show();
}

export function onViewChange(listener: () => void): void {
  listeners.push(listener);
}

/** Selects the option with that value, or else the first. Returns the selected value. */
export function select(menu: HTMLSelectElement, value: string): string {
  menu.selectedIndex = Math.max(0, [...menu.options].findIndex((option) => option.value === value));
  return menu.value;
}

export const databaseOptions = (): Element[] => Array.from({ length: DATABASES }, (_, i) => new Option(String(i)));

addEventListener('popstate', show);
