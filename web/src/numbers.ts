// SPDX-License-Identifier: Apache-2.0
/* numbers: how values and times are read and written for people. */

const MAX = 2n ** 63n - 1n;

/** With a comma between thousands, whatever its length. */
export function grouped(value: string | number | bigint): string {
  return BigInt(value).toLocaleString('en');
}

/** What a person typed, as digits for a request; undefined when it is no signed 64-bit integer. */
export function typedInteger(text: string): string | undefined {
  const plain = text.trim().replace(/^[−–]/, '-').replace(/^\+/, '').replace(/(?<=\d)[ ,](?=\d{3})/g, '');
  if (!/^-?\d{1,19}$/.test(plain)) return undefined;
  const value = BigInt(plain);
  return value <= MAX && value >= -MAX - 1n ? value.toString() : undefined;
}

export function duration(ms: number): string {
  if (ms < 60_000) return `${Math.round(ms / 1000)} s`;
  if (ms < 3_600_000) return `${Math.round(ms / 60_000)} min`;
  if (ms < 172_800_000) return `${Math.round(ms / 3_600_000)} h`;
  return `${Math.round(ms / 86_400_000)} days`;
}

/** "1 member", "2 members" */
export function counted(count: number, noun: string): string {
  return `${grouped(count)} ${noun}${count === 1 ? '' : 's'}`;
}

/** One decimal place below 10, none above. */
export function decimal(value: number): string {
  return value.toLocaleString('en', { maximumFractionDigits: Math.abs(value) < 10 ? 1 : 0 });
}

/** "1.25K", "3M" */
export function compact(value: number): string {
  return value.toLocaleString('en', { notation: 'compact', maximumSignificantDigits: 3 });
}

export function bytes(count: number): string {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, count)) / 10));
  return `${decimal(count / 1024 ** power)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

export function latency(seconds: number): string {
  if (seconds >= 1) return `${decimal(seconds)} s`;
  return seconds > 0 && seconds < 0.001 ? `${decimal(seconds * 1e6)} µs` : `${decimal(seconds * 1000)} ms`;
}
