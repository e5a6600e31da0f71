// SPDX-License-Identifier: Apache-2.0
/* key: the latest state of one key, and how fast its value changes. */
import { escaped, shown, type Named } from './names';
import { counted, grouped, units } from './numbers';
import { nodeTime } from './wire';

const RATE_WINDOW_MS = 10_000;
const BUCKET_MS = 250;

export const TYPE_NAMES = {
  counter: 'counter',
  decimal: 'decimal',
  string: 'string',
  hash: 'hash',
  zset: 'sorted set',
  set: 'set',
  hyperloglog: 'HyperLogLog',
  meter: 'meter',
};

export type KeyType = keyof typeof TYPE_NAMES;

export interface Valued {
  value?: string;
  value_base64?: string; // where it is not UTF-8
}

/** A key as the node reports it. */
export interface Entry extends Named, Valued {
  type?: KeyType | 'budget'; // only rankings have budgets, whose names are not keys
  length?: number; // the members of a collection, or the bytes of a string
  expires_at_ms?: number | string;
  exists?: false;
}

export function shownValue({ value, value_base64 }: Valued): string {
  return shown(value_base64 === undefined ? { name: value ?? '' } : { name_base64: value_base64 });
}

export class Key {
  readonly id: string;
  readonly label: string;
  /** Net change per second, of a key whose value is a number. */
  rate = 0;
  /** When the node last reported this key, by performance.now(). */
  reportedAt = 0;
  /** Since when its changes are known; 0 while it is not watched. */
  watchedAt = 0;
  /** Of a meter: its total in this month, for display. */
  month = '…';
  private changes: { time: number; amount: number }[] = [];

  constructor(public entry: Entry) {
    this.id = escaped(entry);
    this.label = shown(entry);
  }

  get exists(): boolean {
    return this.entry.exists !== false && this.entry.type !== 'budget';
  }

  get type(): KeyType {
    const { type = 'counter' } = this.entry;
    return type === 'budget' ? 'counter' : type;
  }

  get isNumber(): boolean {
    return ['counter', 'decimal', 'hyperloglog'].includes(this.type);
  }

  get digits(): string {
    return this.entry.value ?? '0';
  }

  /** The value, or the size of one that does not fit in a row. */
  get summary(): string {
    const { length = 0, value, value_base64 } = this.entry;
    if (this.isNumber) return `${this.type === 'hyperloglog' ? '≈ ' : ''}${grouped(this.digits)}`;
    if (this.type === 'meter') return this.month;
    if (this.type !== 'string') return counted(length, this.type === 'hash' ? 'field' : 'member');
    return (value ?? value_base64) === undefined ? counted(length, 'byte') : `"${shownValue(this.entry)}"`;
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
    const before = this.exists && this.isNumber && !hasExpired ? this.digits : '0';
    this.replace(entry);
    if (!this.exists || !this.isNumber) return;
    const amount = Number(units(this.digits) - units(before)) / Number(units('1'));
    const last = this.changes.at(-1);
    if (last && this.reportedAt - last.time < BUCKET_MS) last.amount += amount;
    else this.changes.push({ time: this.reportedAt, amount });
  }

  updateRate(now: number): void {
    if (this.changes.length === 0) return;
    this.changes = this.changes.filter(({ time }) => now - time < RATE_WINDOW_MS);
    const seconds = Math.max(1, Math.min(now - this.watchedAt, RATE_WINDOW_MS) / 1000);
    this.rate = this.changes.reduce((sum, { amount }) => sum + amount, 0) / seconds;
  }
}
