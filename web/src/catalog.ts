// SPDX-License-Identifier: Apache-2.0
/* catalog: a live, bounded copy of the keys that a filter selects.
 *
 * The node has no sorted index, so the page lists some keys and watches the whole prefix: a busy key appears even if
 * the listing did not reach it. If changes arrive too fast, it watches only the visible keys for a while. */
import type { Filter } from './filter';
import { Key } from './key';
import { escaped } from './names';
import { Stream, type Entry } from './stream';
import { Failure, ask, inDatabase } from './wire';

const LISTED_MAX = 10_000; // of each type
const UNFILTERED_REQUESTS_MAX = 100; // a search runs to the end
const KEYS_MAX = 30_000;
const EVENTS_PER_TICK_MAX = 20_000;
const THROTTLE_MS = 4000;
const RELIST_MS = 30_000;
const QUERY_BYTES_MAX = 7000; // the node accepts request targets of 8 KiB

type Kind = 'counters' | 'hashes';

export class Catalog {
  readonly keys = new Map<string, Key>();
  /** The keys on screen, which are never evicted. */
  visible: Key[] = [];
  isLoading = true;
  isPartial = false;
  hasMissedChanges = false;
  error = '';
  private stream: Stream | undefined;
  private listing = 0; // identifies the current listing; older ones stop
  private startedAt = 0;
  private listedAt = 0;
  private throttledUntil = 0;
  private events = 0;

  constructor(readonly filter: Filter, private readonly onListed: () => void) {}

  /** Call about once a second. Starts or resumes the watch, and updates the rates. */
  tick(): void {
    const now = performance.now();
    this.events = 0;
    if (!this.startedAt) {
      this.startedAt = now;
      this.watchPrefix(() => void this.list());
    } else if (this.throttledUntil) {
      if (now > this.throttledUntil) this.watchPrefix();
    } else if (!this.isLoading && (this.error || (this.hasMissedChanges && now - this.listedAt > RELIST_MS))) {
      void this.list();
    }
    for (const key of this.keys.values()) key.updateRate(now, now - this.startedAt);
    this.evict();
  }

  stop(): void {
    this.stream?.close();
    this.startedAt = 0;
    this.listing++;
  }

  private evict(): void {
    const visible = new Set(this.visible);
    const drop = (key: Key): boolean => !visible.has(key) && this.keys.delete(key.id);
    // A listing in progress needs the deleted keys, or an older page could bring them back.
    if (!this.isLoading) this.keys.forEach((key) => key.exists || key.rate !== 0 || drop(key));
    if (this.keys.size <= KEYS_MAX) return;
    this.isPartial = true;
    const ranked = [...this.keys.values()];
    ranked.sort((a, b) => Math.abs(b.rate) - Math.abs(a.rate) || b.reportedAt - a.reportedAt);
    ranked.slice(KEYS_MAX).forEach(drop);
  }

  private watch(query: string, onStart?: () => void): void {
    this.stream?.close();
    this.stream = new Stream(query, (entry) => this.receive(entry), () => (this.hasMissedChanges = true), onStart);
  }

  private watchPrefix(onStart?: () => void): void {
    this.throttledUntil = 0;
    this.watch(`prefix=${escaped({ name: this.filter.prefix })}`, onStart);
  }

  private throttle(): void {
    this.throttledUntil = performance.now() + THROTTLE_MS;
    this.hasMissedChanges = true;
    const names = this.visible.map((key) => `name=${key.id}`);
    while (names.join('&').length > QUERY_BYTES_MAX) names.pop();
    if (names.length > 0) this.watch(names.join('&'));
    else this.stream?.close();
  }

  private insert(entry: Entry): Key {
    const key = new Key(entry);
    this.keys.set(key.id, key);
    return key;
  }

  private receive(entry: Entry): void {
    // An unknown key is new only if the catalog is complete; otherwise its first value is a baseline.
    const isComplete = !this.isLoading && !this.isPartial && !this.hasMissedChanges && !this.error;
    if (this.filter.matches(entry)) {
      const key = this.keys.get(escaped(entry)) ?? this.insert(isComplete ? { ...entry, exists: false } : entry);
      key.change(entry);
    }
    if (++this.events === EVENTS_PER_TICK_MAX) this.throttle();
  }

  /** Returns whether it reached the end. Events that arrived since the listing began take precedence. */
  private async listKind(kind: Kind, listing: number): Promise<boolean> {
    const path = `v1/${kind}?prefix=${escaped({ name: this.filter.prefix })}&limit=1000`;
    const requestsMax = this.filter.text ? Infinity : UNFILTERED_REQUESTS_MAX;
    let [cursor, count] = ['', 0];
    for (let requests = 0; count < LISTED_MAX && requests < requestsMax; requests++) {
      const page = await ask<Record<Kind, Entry[]> & { cursor?: string }>(inDatabase(`${path}&cursor=${cursor}`));
      if (listing !== this.listing) return false;
      const entries = page[kind].filter((entry) => this.filter.matches(entry));
      for (const entry of entries) {
        const key = this.keys.get(escaped(entry)) ?? this.insert(entry);
        if (key.reportedAt < this.listedAt) key.replace(entry);
      }
      if (!page.cursor) return true;
      cursor = page.cursor;
      count += entries.length;
    }
    return false;
  }

  private async list(): Promise<void> {
    const listing = ++this.listing;
    this.listedAt = performance.now();
    this.isLoading = true;
    this.hasMissedChanges = false;
    try {
      const complete = await Promise.all([this.listKind('counters', listing), this.listKind('hashes', listing)]);
      if (listing !== this.listing) return;
      this.isPartial = complete.includes(false);
      this.error = '';
      for (const key of this.keys.values()) {
        const mayBeUnlisted = this.isPartial && key.rate !== 0;
        if (key.reportedAt < this.listedAt && !mayBeUnlisted) this.keys.delete(key.id);
      }
    } catch (failure) {
      if (!(failure instanceof Failure)) throw failure;
      if (listing !== this.listing) return;
      this.error = failure.message;
    }
    this.isLoading = false;
    this.onListed();
  }
}
