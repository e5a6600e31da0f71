// SPDX-License-Identifier: Apache-2.0
/* names: counters' names are bytes, and strangers choose them. Here they become what a request can carry, and text that
 * shows what is there: nothing in it is invisible, turns the text around or ends the line. */

export interface Named {
  name?: string;
  name_base64?: string; // where it is not UTF-8
}

export function bytesOf(named: Named): Uint8Array {
  if (named.name !== undefined) return new TextEncoder().encode(named.name);
  return Uint8Array.from(atob(named.name_base64 ?? ''), (letter) => letter.charCodeAt(0));
}

const hex = (value: number): string => value.toString(16).padStart(2, '0');

/** For a path or a query; also what tells counters apart. */
export function escaped(named: Named): string {
  const letter = (byte: number): string => String.fromCharCode(byte);
  return Array.from(bytesOf(named), (byte) => (/[\w~-]/.test(letter(byte)) ? letter(byte) : `%${hex(byte)}`)).join('');
}

/** Browsers take these two for steps in a path, escaped or not. */
export function fitsInPath(named: Named): boolean {
  return named.name !== '.' && named.name !== '..';
}

/** As a body says it. */
export function inJson(named: Named): string {
  return named.name !== undefined ? `"name":${JSON.stringify(named.name)}` : `"name_base64":"${named.name_base64}"`;
}

const UNSEEN = /[\p{C}\p{Zl}\p{Zp}]|(?! )\p{Zs}/gu;

export function shown(named: Named): string {
  if (named.name === undefined) {
    return Array.from(bytesOf(named), (b) => (b > 31 && b < 127 ? String.fromCharCode(b) : `\\x${hex(b)}`)).join('');
  }
  return named.name.replace(UNSEEN, (letter) => {
    const code = letter.codePointAt(0) ?? 0;
    return code < 128 ? `\\x${hex(code)}` : `\\u{${hex(code)}}`;
  });
}

/** Sorts user:2 before user:10. */
export const byName = new Intl.Collator('en', { numeric: true }).compare;
