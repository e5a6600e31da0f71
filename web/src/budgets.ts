// SPDX-License-Identifier: Apache-2.0
/* budgets: the Budgets page, with one row for each budget. The node filters them, and the page sorts and pages them. */
import { BUDGETS_MAX, Balances } from './balances';
import { BudgetRow, NEARLY_PERCENT, budgetOf, type Budget } from './budget_row';
import { isPattern } from './catalog';
import { arrange, at, onTyped, setText, tell } from './dom';
import { byName, escaped, shown } from './names';
import { grouped, typedDecimal } from './numbers';
import { changeView, databaseOptions, select, view } from './view';
import { Failure } from './wire';

const PAGE = 50;
const NEW_SEARCH = { budget: '', budget_page: '1' };
const byAvailable = (a: Budget, b: Budget): number => Number(a.available - b.available);
const ORDERS: Record<string, (a: Budget, b: Budget) => number> = {
  used: (a, b) => b.percent - a.percent || byAvailable(a, b),
  available: byAvailable,
  spent: (a, b) => Number(b.spent - a.spent),
};
const STATES = {
  unreadable: 'unreadable',
  overdrawn: 'overdrawn',
  'used up': 'used up',
  nearly: `with at most ${100 - NEARLY_PERCENT}% left`,
};

const menus = { db: at<HTMLSelectElement>('budget-database'), budget_sort: at<HTMLSelectElement>('budget-order') };
const body = at('budget-rows');
const balances = new Balances();
const filters = [bindFilter('budget-filter', 'budgets'), bindFilter('budget-below', 'below')];

let listed: { budgets: Budget[]; isCut: boolean; inShard: string; time: string } | undefined;
let error = '';
let rows = new Map<string, BudgetRow>(); // by the budget's id
let first = 0; // index of the page's first budget
let searched = ''; // identifies the search
let shownPage = '';
let shownBudget = '';

/** Typing in the input changes the view. Returns a function that copies the view to the input. */
function bindFilter(id: string, field: 'budgets' | 'below'): () => void {
  const input = at<HTMLInputElement>(id);
  const isTyping = onTyped(input, () => {
    changeView({ ...NEW_SEARCH, [field]: input.value }, view[field] ? 'replace' : 'push');
  });
  return () => {
    if (!isTyping()) input.value = view[field];
  };
}

/** The amount that budgets must be below. It is empty without that filter, and undefined if the text is no amount. */
const threshold = (): string | undefined => view.below.trim() && typedDecimal(view.below);

function messageText(): string {
  const below = threshold();
  if (below === undefined) {
    return `"${shown({ name: view.below })}" is not an amount. In "Available below", type a number such as 10 or 0.5.`;
  }
  if (error) return `Cannot list the budgets: ${error}.`;
  if (!listed) return 'Reading …';
  if (listed.budgets.length > 0) return '';
  const [text, none] = [shown({ name: view.budgets }), `No budgets${listed.inShard}`];
  const kind = isPattern(view.budgets) ? 'pattern' : 'prefix';
  if (below) return `${none}${text && ` with the ${kind} "${text}"`} have less than ${grouped(below)} available.`;
  if (kind === 'pattern') return `${none} match the pattern "${text}".`;
  if (text) return `${none} match the prefix "${text}". To search anywhere in the name, type *${text}*`;
  if (menus.db.value !== '0') return `Database ${menus.db.value} has no budgets${listed.inShard}.`;
  return `${none} yet. Run: quipu budget topup ${listed.inShard ? '{acme}' : 'acme'} 100 --id payment-1`;
}

function summaryText(): string {
  if (!listed?.budgets.length) return '';
  const { budgets, isCut, time } = listed;
  const counts = Object.entries(STATES).flatMap(([state, words]) => {
    const count = budgets.filter((budget) => budget.state === state).length;
    return count > 0 ? [`${grouped(count)} ${words}`] : [];
  });
  return [
    isCut && `This page lists and sorts only the first ${grouped(BUDGETS_MAX)} names. Filter to find other budgets.`,
    counts.length > 0 && `${counts.join(', ')}.`,
    `As seen by this node at ${time}.`,
  ].filter(Boolean).join(' ');
}

/** A budget that the URL names comes first if it is not on the page. */
function showRows(page: Budget[]): void {
  const open = listed?.budgets.find(({ label }) => label === view.budget);
  rows = new Map((open && !page.includes(open) ? [open, ...page] : page).map((budget) => {
    const row = rows.get(budget.id) ?? new BudgetRow((opens) => changeView({ budget: opens ? budget.label : '' }));
    row.update(budget, budget === open);
    return [budget.id, row];
  }));
  arrange(body, [...rows.values()].flatMap((row) => row.elements));
}

function render(holdsOrder: boolean): void {
  const order = ORDERS[menus.budget_sort.value];
  const budgets = (order ? listed?.budgets.toSorted(order) : listed?.budgets) ?? [];
  const lastPage = Math.max(1, Math.ceil(budgets.length / PAGE));
  first = (Math.min(Math.max(1, parseInt(view.budget_page) || 1), lastPage) - 1) * PAGE;
  const page = budgets.slice(first, first + PAGE);
  const held = holdsOrder ? [...rows.keys()].flatMap((id) => budgets.find((budget) => budget.id === id) ?? []) : [];
  const visible = [...new Set([...held, ...page])].slice(0, Math.max(PAGE, held.length));
  showRows(visible);
  const total = `${grouped(budgets.length)}${listed?.isCut ? '+' : ''}`;
  at('budget-list').hidden = rows.size === 0;
  setText(at('budget-held'), page.some((budget, i) => budget !== visible[i]) ? '(order paused)' : '');
  setText(at('budget-total'), listed ? total + listed.inShard : '');
  at('budget-below').ariaInvalid = String(threshold() === undefined);
  tell(at('budget-message'), messageText());
  tell(at('budget-summary'), summaryText());
  at('budget-pages').hidden = budgets.length <= PAGE;
  setText(at('budget-range'), `${grouped(first + 1)} to ${grouped(first + page.length)} of ${total}`);
  at<HTMLButtonElement>('budget-back').disabled = first === 0;
  at<HTMLButtonElement>('budget-next').disabled = first + PAGE >= budgets.length;
}

/** Call about once a second while the page is shown and the node responds, and when the view has changed. */
export function updateBudgets(): void {
  const search = JSON.stringify([view.budgets, view.below, select(menus.db, view.db)]);
  const page = JSON.stringify([search, select(menus.budget_sort, view.budget_sort), view.budget_page]);
  filters.forEach((refresh) => refresh());
  if (search !== searched) closeBudgets();
  if (page !== shownPage || view.budget !== shownBudget) render(page === shownPage);
  [searched, shownPage, shownBudget] = [search, page, view.budget];
  const below = threshold();
  if (below === undefined) return;
  const names = `${isPattern(view.budgets) ? 'match' : 'prefix'}=${escaped({ name: view.budgets })}`;
  void balances.poll(below ? `${names}&below=${below}` : names, (answer) => {
    error = answer instanceof Failure ? answer.message : '';
    if (!(answer instanceof Failure)) {
      listed = {
        budgets: answer.budgets.map(budgetOf).sort((a, b) => byName(a.label, b.label)),
        isCut: answer.cursor !== undefined,
        inShard: answer.shard ? ` in shard ${answer.shard}` : '',
        time: new Date().toLocaleTimeString('en-GB'),
      };
    }
    // Rows must not move while the user points at them or reads one.
    render(view.budget !== '' || (matchMedia('(hover: hover)').matches && body.matches(':hover')));
  });
}

/** Removes the rows, which must never be taken for those of another search or user. The next update reads again. */
export function closeBudgets(): void {
  if (!searched) return;
  balances.stop();
  [listed, error, searched, shownPage] = [undefined, '', '', ''];
  render(false);
}

function turn(pages: number): void {
  changeView({ budget: '', budget_page: String(first / PAGE + 1 + pages) });
  at('budgets').scrollIntoView({ block: 'start' });
}

menus.db.append(...databaseOptions());
for (const [field, menu] of Object.entries(menus)) {
  menu.addEventListener('change', () => changeView({ ...NEW_SEARCH, [field]: menu.value }));
}
at('budget-back').addEventListener('click', () => turn(-1));
at('budget-next').addEventListener('click', () => turn(1));
