// SPDX-License-Identifier: Apache-2.0
/* balances: the budgets that GET /v1/budgets lists, read again and again. The node scans its collections for each page,
 * so the number of pages is limited, and the pause grows with the time that they took. */
import { escaped, type Named } from './names';
import { Failure, ask, localRead } from './wire';

export const BUDGETS_MAX = 10_000;
const PAUSE_MS_MIN = 5000;
const PAUSE_FACTOR = 10;
const PAGE_MS_MAX = 60_000;

/** A budget with an error has only that and its name. */
export interface Balance extends Named {
  error?: string;
  spent?: string;
  held?: string;
  available?: string;
  cap?: string;
  purchased?: string;
  spent_since_topup?: string; // absent if the node knows of no top-up
  allowance?: string;
  period?: string;
  tz?: string;
  allowance_left?: string;
  period_spent?: string;
  period_start?: string; // absent before the first period, which then starts at period_end
  period_end?: string;
  next_allowance?: string;
  next_period?: string;
  next_tz?: string;
  next_start?: string; // a date, a time with or without an offset, or Unix milliseconds
  expiring?: string;
  expires_at?: string;
  carried?: string;
}

interface Page {
  budgets: Balance[];
  cursor?: string; // present if the node has more
  shard?: string;
}

/** It reads this node's state, which needs no majority. Throws a Failure. */
async function readPages(query: string, stop: AbortSignal): Promise<Page> {
  const budgets: Balance[] = [];
  for (let cursor = ''; ;) {
    const signal = AbortSignal.any([stop, AbortSignal.timeout(PAGE_MS_MAX)]);
    const path = localRead(`v1/budgets?limit=1000&${query}&cursor=${cursor}`);
    const page = await ask<Page>(path, { signal });
    budgets.push(...page.budgets);
    if (!page.cursor || budgets.length >= BUDGETS_MAX) return { ...page, budgets };
    cursor = escaped({ name: page.cursor });
  }
}

export class Balances {
  private request: AbortController | undefined;
  private dueAt = 0;

  /** Asks the node, if it is time to. */
  async poll(query: string, onAnswer: (answer: Page | Failure) => void): Promise<void> {
    const askedAt = performance.now();
    if (this.request || askedAt < this.dueAt) return;
    const { signal } = (this.request = new AbortController());
    const answer = await readPages(query, signal).catch((failure: unknown) => {
      if (failure instanceof Failure) return failure;
      throw failure;
    });
    if (signal.aborted) return;
    const now = performance.now();
    this.request = undefined;
    this.dueAt = now + Math.max(PAUSE_MS_MIN, PAUSE_FACTOR * (now - askedAt));
    onAnswer(answer);
  }

  /** The next poll asks at once. */
  stop(): void {
    this.request?.abort();
    this.request = undefined;
    this.dueAt = 0;
  }
}
