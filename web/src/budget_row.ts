// SPDX-License-Identifier: Apache-2.0
/* budget_row: one budget in the list. Its only control opens its terms and history below it. */
import type { Balance } from './balances';
import { make, setText } from './dom';
import { History, moment } from './history';
import { escaped, shown } from './names';
import { grouped, units } from './numbers';

export const NEARLY_PERCENT = 90;

export interface Budget {
  balance: Balance;
  id: string;
  label: string;
  available: bigint; // this and the next: in units()
  spent: bigint;
  /** What is spent and held, of that and what is available. Only spending since the latest top-up counts, and with an
   * allowance only this period's. */
  percent: number;
  state: 'unreadable' | 'overdrawn' | 'used up' | 'nearly' | '';
}

export function budgetOf(balance: Balance): Budget {
  const [available, spent] = [units(balance.available ?? '0'), units(balance.spent ?? '0')];
  const [inPeriod, held] = [balance.period_spent ? units(balance.period_spent) : spent, units(balance.held ?? '0')];
  const sinceTopup = balance.spent_since_topup ? units(balance.spent_since_topup) : inPeriod;
  const used = (sinceTopup < inPeriod ? sinceTopup : inPeriod) + held;
  const share = used > 0n && available > 0n ? Number((10_000n * used) / (used + available)) / 100 : 0;
  const isUsedUp = available === 0n && inPeriod + held > 0n; // also if the latest top-up only paid a debt
  const state = balance.error ? 'unreadable' : available < 0n ? 'overdrawn' : isUsedUp ? 'used up'
    : share >= NEARLY_PERCENT ? 'nearly' : '';
  const percent = state === 'overdrawn' || state === 'used up' ? 100 : share;
  return { balance, id: escaped(balance), label: shown(balance), available, spent, percent, state };
}

function allowanceText({ allowance, period, period_spent = '', period_start }: Balance): string {
  if (allowance === undefined) return '';
  const terms = `${grouped(allowance)}/${period}`;
  return period_start ? `${grouped(period_spent)} of ${terms}` : `${terms}, not started`;
}

function nextText({ next_allowance, next_period }: Balance): string {
  return next_allowance ? `, later ${grouped(next_allowance)}/${next_period}` : '';
}

/** A date or a time without an offset is in the plan's time zone, and stays as it is. */
function startText(start = ''): string {
  const time = new Date(/^\d+$/.test(start) ? +start : /(z|[+-]\d\d:\d\d)$/i.test(start) ? start : NaN);
  return isNaN(+time) ? start : `${moment(time.toJSON())} UTC`;
}

function termsText(b: Balance): string {
  if (b.error) return `Cannot read this budget: ${b.error}.`;
  const period = b.period_start
    ? `${grouped(b.allowance_left ?? '')} of it is left for ${moment(b.period_start)} to ${moment(b.period_end)} UTC.`
    : `It starts on ${moment(b.period_end)} UTC.`;
  return [
    b.allowance && `The allowance is ${grouped(b.allowance)} per ${b.period} in the time zone ${b.tz}. ${period}`,
    b.next_allowance && `On ${startText(b.next_start)} it changes to ${grouped(b.next_allowance)} per ${b.next_period}`
      + ` in the time zone ${b.next_tz}.`,
    b.purchased && b.purchased !== '0' && `${grouped(b.purchased)} of purchased credit is left.`,
    b.carried && `Open holds keep ${grouped(b.carried)} of credit that has ended.`,
    b.expiring && `Top-ups worth ${grouped(b.expiring)} will expire, the first on ${moment(b.expires_at)} UTC.`,
    b.cap !== '0' && `The cap is ${grouped(b.cap ?? '')}, as in the latest reservation or charge.`,
  ].filter(Boolean).join(' ');
}

const cell = (label: string): HTMLElement => make('td', { class: 'number minor', 'data-label': label });

export class BudgetRow {
  private readonly label = make('bdi');
  private readonly opener: HTMLElement;
  private readonly available = make('td', { class: 'number value' });
  private readonly bar = make('i', { class: 'share' });
  private readonly used = make('span');
  private readonly spent = cell('spent');
  private readonly held = cell('held');
  private readonly allowance = cell('allowance');
  private readonly end = cell('period ends');
  private readonly terms = make('p', { class: 'hint' });
  private readonly element: HTMLElement;
  private detail: { element: HTMLElement; history: History } | undefined;
  private budget: Budget | undefined;

  constructor(onToggle: (opens: boolean) => void) {
    this.opener = make('button', { type: 'button', click: () => onToggle(!this.detail) }, this.label);
    const gauge = make('span', { class: 'gauge', 'aria-hidden': 'true' }, this.bar);
    this.element = make('tr', {}, make('th', { scope: 'row' }, this.opener), this.available,
      make('td', { class: 'used' }, gauge, this.used), this.spent, this.held, this.allowance, this.end);
  }

  get elements(): Element[] {
    return this.detail ? [this.element, this.detail.element] : [this.element];
  }

  /** This may change `elements`. */
  update(budget: Budget, isOpen: boolean): void {
    const { balance, label, percent, state } = budget;
    this.element.className = state === '' ? '' : state === 'nearly' || state === 'used up' ? 'uneasy' : 'bad';
    this.opener.ariaExpanded = String(isOpen);
    this.bar.style.width = `${percent}%`;
    setText(this.label, label);
    setText(this.used, state === '' || state === 'nearly' ? `${Math.floor(percent)}%` : state);
    for (const field of ['available', 'spent', 'held'] as const) setText(this[field], grouped(balance[field] ?? ''));
    setText(this.allowance, allowanceText(balance) + nextText(balance));
    setText(this.end, balance.period_start ? moment(balance.period_end) : '');
    setText(this.terms, termsText(balance));
    const needsHistory = !this.detail || budget !== this.budget;
    this.budget = budget;
    this.detail = isOpen ? this.detail ?? this.open(budget) : undefined;
    if (needsHistory) this.detail?.history.refresh();
  }

  private open({ balance }: Budget): { element: HTMLElement; history: History } {
    const history = new History(balance);
    const content = make('td', { colspan: '7' }, this.terms, history.element);
    return { element: make('tr', { class: 'detail' }, content), history };
  }
}
