// SPDX-License-Identifier: Apache-2.0
/* budget_keys: which keys of one search belong to budgets, and are therefore left to the Budgets page. An ordinary key
 * may have such a name and type, so the node's list of budgets decides. Names are compared in their escaped form. */
import { Balances } from './balances';
import type { Key, KeyType } from './key';
import { escaped, type Named } from './names';
import { Failure } from './wire';

const HASH = /%3a(sums$|entries%3aended%3a\d$|request%3a)/g;
const SPENT = /%3aspent$/g;
const SUFFIXES: Partial<Record<KeyType, RegExp>> = {
  counter: SPENT, decimal: SPENT, zset: /%3aentries(%3ahistory)?$/g, hash: HASH,
};

/** There can be several, because a budget's name and a request's id may both contain ":request:". */
function possibleOwners({ id, type }: Key): string[] {
  const suffix = SUFFIXES[type];
  return suffix ? Array.from(id.matchAll(suffix), ({ index }) => id.slice(0, index)) : [];
}

function commonPrefix(names: string[]): string {
  let prefix = names[0] ?? '';
  for (const name of names) while (!name.startsWith(prefix)) prefix = prefix.slice(0, -1);
  return prefix.replace(/%.?$/, '');
}

export class BudgetKeys {
  /** The node has more budgets than were read, so some of their keys are taken for ordinary ones. */
  isCut = false;
  private readonly balances = new Balances();
  private budgets = new Set<string>();
  private checked = new Set<string>(); // the keys that the latest answer covers

  constructor(private readonly onAnswer: () => void) {}

  /** True until the node has been asked about a key that may be a budget's. */
  isPending(key: Key): boolean {
    return !this.checked.has(key.id) && possibleOwners(key).length > 0 && !this.has(key);
  }

  has(key: Key): boolean {
    return possibleOwners(key).some((name) => this.budgets.has(name));
  }

  /** Whether this is a budget's name and a colon. */
  hasPrefix(prefix: Named): boolean {
    return this.budgets.has(escaped(prefix).replace(/%3a$/, ''));
  }

  /** Call about once a second. Without a key that may be a budget's, it sends no request. */
  refresh(keys: Key[]): void {
    const names = keys.flatMap(possibleOwners);
    if (names.length === 0) return;
    void this.balances.poll(`prefix=${commonPrefix(names)}`, (answer) => {
      this.checked = new Set(keys.map(({ id }) => id));
      if (!(answer instanceof Failure)) {
        this.budgets = new Set(answer.budgets.map(escaped));
        this.isCut = answer.cursor !== undefined;
      }
      this.onAnswer();
    });
  }

  stop(): void {
    this.balances.stop();
  }
}
