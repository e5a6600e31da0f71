// SPDX-License-Identifier: Apache-2.0
/* ranking: one order of GET /v1/top, asked for again and again. The pause grows with the time that the last answer
 * took, and much more with the time that the node spent on scanning its keys, since that costs it CPU. */
import type { Entry } from './key';
import { Failure, inDatabase, parse, send, textOf } from './wire';

export const ROWS_MAX = 1000;
const PAUSE_FACTOR = 10;
const SCAN_PAUSE_FACTOR = 80;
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

async function askRanking(query: string, signal: AbortSignal): Promise<Answer & { scanMs: number }> {
  const response = await send(inDatabase(`v1/top?${query}&limit=${ROWS_MAX}`), { signal });
  const scanMs = Number(response.headers.get('Server-Timing')?.match(/\bscan;dur=([\d.]+)/)?.[1] ?? 0);
  return { ...parse<Answer>(await textOf(response)), scanMs };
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
    const result = await askRanking(this.query, signal).catch((failure: unknown) => {
      if (failure instanceof Failure) return failure;
      throw failure;
    });
    if (request.signal.aborted) return;
    const now = performance.now();
    this.request = undefined;
    const pauseMs = result instanceof Failure ? 0
      : Math.max(PAUSE_FACTOR * (now - askedAt), SCAN_PAUSE_FACTOR * result.scanMs);
    this.dueAt = now + Math.min(pauseMs, this.pauseMsMax);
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
