// SPDX-License-Identifier: Apache-2.0
/* key: the latest state of one counter or hash, and how fast it changes. */
import { escaped, shown } from './names';
import type { Entry } from './stream';
import { nodeTime } from './wire';

const RATE_WINDOW_MS = 10_000;
const BUCKET_MS = 250;

export class Key {
  readonly id: string;
  readonly label: string;
  /** Net change per second. For a hash, whose events carry no values: events per second. */
  rate = 0;
  /** When the node last reported this key, by performance.now(). */
  reportedAt = performance.now();
  private changes: { time: number; amount: number }[] = [];

  constructor(public entry: Entry) {
    this.id = escaped(entry);
    this.label = shown(entry);
  }

  get exists(): boolean {
    return this.entry.exists !== false;
  }

  get isHash(): boolean {
    return 'length' in this.entry;
  }

  /** A counter's value or a hash's number of fields. */
  get digits(): string {
    return 'length' in this.entry ? String(this.entry.length) : this.entry.value_string;
  }

  get expiresAt(): number {
    return Number(this.entry.expires_at_ms ?? Infinity);
  }

  /** Takes a state that does not count towards the rate. */
  replace(entry: Entry): void {
    this.entry = entry;
    this.reportedAt = performance.now();
  }

  change(entry: Entry): void {
    const hasExpired = this.expiresAt <= nodeTime() && entry.expires_at_ms !== this.entry.expires_at_ms;
    const before = this.exists && !hasExpired ? BigInt(this.digits) : 0n;
    this.replace(entry);
    if (!this.exists) return;
    const amount = this.isHash ? 1 : Number(BigInt(this.digits) - before);
    const last = this.changes.at(-1);
    if (last && this.reportedAt - last.time < BUCKET_MS) last.amount += amount;
    else this.changes.push({ time: this.reportedAt, amount });
  }

  updateRate(now: number, watchedMs: number): void {
    if (this.changes.length === 0) return;
    this.changes = this.changes.filter(({ time }) => now - time < RATE_WINDOW_MS);
    const seconds = Math.max(1, Math.min(watchedMs, RATE_WINDOW_MS) / 1000);
    this.rate = this.changes.reduce((sum, { amount }) => sum + amount, 0) / seconds;
  }
}
