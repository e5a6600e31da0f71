// SPDX-License-Identifier: Apache-2.0
/* catalog: the keys that a search selects, in the order that the node ranks them. The keys on screen are also watched,
 * so that their values are live however long a ranking takes. A watch adds no keys to the list, so those of
 * budgets, which the rankings omit, stay out of it. */
import { Key, type Entry } from './key';
import { escaped, type Named } from './names';
import { Ranking, type PrefixCount, type Ranked } from './ranking';
import { Stream } from './stream';

const ACTIVITY_PAUSE_MS_MAX = 2000;
const STORED_PAUSE_MS_MAX = 120_000;
const QUERY_BYTES_MAX = 7000; // the node accepts request targets of 8 KiB
const WILDCARDS = /[*?[\\]/g;

export interface Search {
  filter: string;
  type: string;
  sort: string;
}

export const isPattern = (filter: string): boolean => filter.search(WILDCARDS) >= 0;
export const literal = (name: string): string => name.replace(WILDCARDS, '\\$&');

/** A filter selects the names that start with it and, if it has a wildcard, those that match it as a pattern. */
function queryOf({ filter, type }: Search): string {
  const prefix = `${literal(filter)}*`;
  const globs = isPattern(filter) ? [prefix, filter] : filter ? [prefix] : [];
  return [`omit=budgets&types=${type}`, ...globs.map((name) => `match=${escaped({ name })}`)].join('&');
}

/** A watched key keeps an equal entry, because a new one makes its open detail read the key again. */
const stateOf = (e: Entry): string => [e.exists, e.type, e.value, e.value_base64, e.length, e.expires_at_ms].join();

export class Catalog {
  /** By requests or rejections. It has the figures for every order. */
  private readonly active: Ranking;
  /** By what is stored. In the order by requests, it supplies the idle keys. */
  private readonly stored: Ranking | undefined;
  private readonly keys = new Map<string, Key>();
  private figures = new Map<string, Ranked>();
  private watched = new Set<Key>();
  private stream: Stream | undefined;

  constructor(readonly search: Search, private readonly onRanked: () => void) {
    const query = queryOf(search);
    const isByRejections = search.sort === 'rejections';
    const take = (entries: Entry[], askedAt: number): void => this.take(entries, askedAt);
    const figure = isByRejections ? 'rejections' : 'requests';
    this.active = new Ranking(`${query}&sort=${figure}`, ACTIVITY_PAUSE_MS_MAX, take);
    const order = search.sort === 'requests' ? 'largest' : search.sort;
    const prefixes = `prefixes_under=${escaped({ name: search.filter })}`;
    if (!isByRejections) this.stored = new Ranking(`${query}&sort=${order}&${prefixes}`, STORED_PAUSE_MS_MAX, take);
  }

  get isLoading(): boolean {
    return !(this.stored ?? this.active).answer;
  }

  get error(): string {
    return this.stored?.error || this.active.error;
  }

  /** How many keys the search selects, including those that were not ranked high enough to be sent. */
  get matched(): number {
    return this.stored?.answer?.matched ?? 0;
  }

  /** How many keys of budgets the node left out. */
  get omitted(): number {
    return (this.stored ?? this.active).answer?.omitted ?? 0;
  }

  /** Counted by the node over all keys. Undefined in the order by rejections, which lists only some. */
  get prefixes(): PrefixCount[] | undefined {
    return this.stored && (this.stored.answer?.prefixes ?? []);
  }

  get missingNodes(): string[] {
    return this.active.answer?.missing_nodes ?? [];
  }

  figuresOf(key: Key): Ranked | undefined {
    return this.figures.get(key.id);
  }

  /** A budget, or a key that does not exist, is listed only while it has rejections. */
  ranked(): Key[] {
    const isByActivity = !this.stored || this.search.sort === 'requests';
    const entries = [...((isByActivity && this.active.answer?.keys) || []), ...(this.stored?.answer?.keys ?? [])];
    return [...new Set(entries.map((entry) => this.find(entry)))]
      .filter((key) => key.exists || (isByActivity && this.figuresOf(key)?.rejections));
  }

  /** An unknown key does not exist until the node says otherwise. */
  find(named: Named): Key {
    const key = this.keys.get(escaped(named)) ?? new Key({ ...named, exists: false });
    this.keys.set(key.id, key);
    return key;
  }

  /** Call about once a second. */
  tick(): void {
    void this.active.poll();
    void this.stored?.poll();
    for (const key of this.keys.values()) key.updateRate(performance.now());
  }

  /** The next tick and watch resume. */
  stop(): void {
    this.active.stop();
    this.stored?.stop();
    this.watch([]);
  }

  watch(keys: Key[]): void {
    if (keys.length === this.watched.size && keys.every((key) => this.watched.has(key))) return;
    for (const key of this.watched) if (!keys.includes(key)) key.watchedAt = 0;
    this.watched = new Set(keys);
    const names = keys.map((key) => `name=${key.id}`);
    while (names.join('&').length > QUERY_BYTES_MAX) names.pop();
    this.stream?.close();
    this.stream = names.length > 0 ? new Stream(names.join('&'), (entry) => this.receive(entry)) : undefined;
  }

  /** A watch begins with the current states, which are no changes. */
  private receive(entry: Entry): void {
    const key = this.find(entry);
    if (key.watchedAt) {
      key.change(entry);
    } else {
      key.replace(entry);
      key.watchedAt = key.reportedAt;
    }
  }

  private take(entries: Entry[], askedAt: number): void {
    for (const entry of entries) {
      const key = this.find(entry);
      if (key.reportedAt < askedAt && (!key.watchedAt || stateOf(entry) !== stateOf(key.entry))) key.replace(entry);
    }
    this.figures = new Map(this.active.answer?.keys.map((entry) => [escaped(entry), entry]));
    const stored = new Set(this.stored?.answer?.keys.map(escaped));
    for (const [id, key] of this.keys) {
      if (!this.figures.has(id) && !stored.has(id) && !this.watched.has(key)) this.keys.delete(id);
    }
    this.onRanked();
  }
}
