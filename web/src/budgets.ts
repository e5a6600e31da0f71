// SPDX-License-Identifier: Apache-2.0
/* budgets: the keys of a budget (packaging/scripts/holds.lua) are listed as one row, which is that of NAME:sums. */
import { make } from './dom';
import type { Key } from './key';
import { escaped, fitsInPath, shown, type Named } from './names';
import { grouped } from './numbers';
import { drawBars } from './parts';
import { Failure, ask, inDatabase } from './wire';

const REFRESH_MS = 3000;
const RECHECK_MS = 60_000; // of a name that was no budget
const PART = /^(.+?):(spent$|entries$|sums$|request:)/s;
const PART_TYPES: Record<string, string[]> = {
  spent: ['counter', 'decimal'], entries: ['zset'], sums: ['hash'], 'request:': ['hash'],
};

interface Balance {
  spent: string;
  held: string;
  available: string;
  cap: string;
}

let queue: Promise<unknown> = Promise.resolve();

/** One request runs at a time, because a browser has only six connections. Undefined if the node refuses. */
function askInTurn<T>(path: string): Promise<T | undefined> {
  const answer = queue.then(() => ask<T>(path)).catch((failure: unknown) => {
    if (!(failure instanceof Failure)) throw failure;
    return undefined;
  });
  queue = answer;
  return answer;
}

export class Budget {
  readonly label: string;
  /** Other keys may have such names, so the node is asked. */
  isConfirmed = false;
  private balance: Balance | undefined;
  private dueAt = 0;

  constructor(readonly name: string) {
    this.label = shown({ name });
  }

  get sums(): Named {
    return { name: `${this.name}:sums` };
  }

  get summary(): string {
    return this.balance ? grouped(this.balance.available) : '…';
  }

  /** Call while one of its keys is shown. It reads this node's state, which needs no majority. */
  async refresh(): Promise<void> {
    if (performance.now() < this.dueAt) return;
    this.dueAt = Infinity;
    const marker = inDatabase(`v1/keys/${escaped(this.sums)}/members/cache?consistency=local`);
    const balance = inDatabase(`v1/budgets/${escaped(this)}?consistency=local`);
    const exists = this.isConfirmed || (await askInTurn(marker)) !== undefined;
    this.balance = exists ? await askInTurn<Balance>(balance) : undefined;
    this.isConfirmed ||= this.balance !== undefined;
    this.dueAt = performance.now() + (this.isConfirmed ? REFRESH_MS : RECHECK_MS);
  }

  draw(): HTMLElement {
    if (!this.balance) return make('p', { class: 'hint' }, 'Cannot read this budget.');
    const { spent, held, available, cap } = this.balance;
    const lines = Object.entries({ Spent: spent, Held: held, Available: available })
      .map(([label, digits]) => ({ label, text: grouped(digits), amount: Number(digits) }));
    const note = cap === '0' ? '' : `With a cap of ${grouped(cap)}, as in the latest reservation.`;
    return make('div', {}, drawBars(lines), make('p', { class: 'hint' }, note));
  }
}

/** The budgets among the keys of one search. */
export class Budgets {
  private readonly byName = new Map<string, Budget>();

  /** The budget whose row replaces this key. */
  of(key: Key): Budget | undefined {
    const budget = this.byName.get(partOf(key)?.name ?? '');
    return budget?.isConfirmed ? budget : undefined;
  }

  /** Finds and updates the budgets of the keys that are shown. A name that ends in :spent is too common to check. */
  refresh(keys: Key[]): void {
    for (const { name, part } of keys.flatMap((key) => partOf(key) ?? [])) {
      if (part === 'spent' || !fitsInPath({ name })) continue;
      const budget = this.byName.get(name) ?? new Budget(name);
      this.byName.set(name, budget);
      void budget.refresh();
    }
  }
}

function partOf(key: Key): { name: string; part: string } | undefined {
  const [, name = '', part = ''] = PART.exec(key.entry.name ?? '') ?? [];
  return name && (!key.exists || PART_TYPES[part]?.includes(key.type)) ? { name, part } : undefined;
}
