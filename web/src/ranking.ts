// SPDX-License-Identifier: Apache-2.0
/* ranking: one order of GET /v1/top, asked for again and again. Ranking a million keys takes the node a while, so the
 * pause grows with the time that the last answer took. */
import type { Entry } from './key';
import { Failure, ask, inDatabase } from './wire';

export const ROWS_MAX = 1000;
const PAUSE_FACTOR = 10;
const ANSWER_MS_MAX = 60_000;

export interface Ranked extends Entry {
  requests?: number;
  rejections?: number;
}

export interface PrefixCount {
  name?: string;
  keys: number;
  exact: boolean;
}

interface Answer {
  keys: Ranked[];
  prefixes?: PrefixCount[];
  matched?: number;
  omitted?: number;
  missing_nodes?: string[];
}

export class Ranking {
  /** Undefined until the first answer. */
  answer: Answer | undefined;
  error = '';
  private request: AbortController | undefined;
  private dueAt = 0;

  /** onAnswer is told when the request began. */
  constructor(
    private readonly query: string,
    private readonly pauseMsMax: number,
    private readonly onAnswer: (entries: Entry[], askedAt: number) => void,
  ) {}

  /** Asks the node, if it is time to. */
  async poll(): Promise<void> {
    const askedAt = performance.now();
    if (this.request || askedAt < this.dueAt) return;
    const request = (this.request = new AbortController());
    const signal = AbortSignal.any([request.signal, AbortSignal.timeout(ANSWER_MS_MAX)]);
    const result = await ask<Answer>(inDatabase(`v1/top?${this.query}&limit=${ROWS_MAX}`), { signal })
      .catch((failure: unknown) => {
        if (failure instanceof Failure) return failure;
        throw failure;
      });
    if (request.signal.aborted) return;
    const now = performance.now();
    this.request = undefined;
    this.dueAt = result instanceof Failure ? 0 : now + Math.min(PAUSE_FACTOR * (now - askedAt), this.pauseMsMax);
    this.error = result instanceof Failure ? result.message : '';
    if (!(result instanceof Failure)) this.answer = result;
    this.onAnswer(result instanceof Failure ? [] : result.keys, askedAt);
  }

  /** The next poll asks at once. */
  stop(): void {
    this.request?.abort();
    this.request = undefined;
    this.dueAt = 0;
  }
}
