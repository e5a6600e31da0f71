// SPDX-License-Identifier: Apache-2.0
/* numbers: how values and times are read and written for people. */

const MAX = 2n ** 63n - 1n;
const PLACES = 12;

/** With a comma between thousands, whatever its length. */
export function grouped(value: string | number): string {
  return String(value).replace(/\d+/, (whole) => whole.replace(/\B(?=(\d{3})+$)/g, ','));
}

/** An integer or a decimal, exactly, in units of its last possible place. */
export function units(digits: string): bigint {
  const [whole = '', fraction = ''] = digits.split('.');
  return BigInt(whole + fraction.padEnd(PLACES, '0'));
}

/** The reverse of units(), with at least this many decimal places. */
export function digitsOf(amount: bigint, places = 0): string {
  const digits = String(amount < 0n ? -amount : amount).padStart(PLACES + 1, '0');
  const fraction = digits.slice(-PLACES).replace(/0+$/, '').padEnd(places, '0');
  return `${amount < 0n ? '-' : ''}${digits.slice(0, -PLACES)}${fraction && '.'}${fraction}`;
}

/** As typedInteger, but the number may have a fraction. */
export function typedDecimal(text: string): string | undefined {
  const [, sign = '', whole = '', fraction = ''] = /^([-−–+]?)(\d.*?)(\.\d{1,12})?$/.exec(text.trim()) ?? [];
  const digits = typedInteger(whole);
  return digits && `${sign && sign !== '+' ? '-' : ''}${digits}${fraction}`;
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
