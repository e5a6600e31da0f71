// SPDX-License-Identifier: Apache-2.0
/* filter: the text in the filter box. It selects the names that start with it and, if it has a wildcard, those that
 * match it as a Redis glob pattern. The node filters only by prefix, so the page matches the rest itself, on bytes and
 * by the rules of src/command/glob.c. */
import { bytesOf, type Named } from './names';

const SPECIAL = /[*?[\\]/;

/** Tests one byte. A star is undefined. */
type Token = ((byte: number) => boolean) | undefined;

const binary = (named: Named): string => String.fromCharCode(...bytesOf(named));

/** A set such as [^a-z_], without its brackets. */
function setToken(negated: boolean, body: string): Token {
  const ranges = Array.from(body.matchAll(/\\(.)|(.)-(.)|(.)/gs), ([, escaped, from, to, plain]) =>
    [escaped ?? from ?? plain, escaped ?? to ?? plain].map((end) => end?.charCodeAt(0) ?? 0));
  return (byte) => ranges.some((ends) => byte >= Math.min(...ends) && byte <= Math.max(...ends)) !== negated;
}

function tokensOf(pattern: string): Token[] {
  const parts = pattern.matchAll(/\[(\^?)((?:\\.|[^\]]-.|[^\]])*)\]?|\\(.)|./gs);
  return Array.from(parts, ([text, negation, set, escaped]): Token => {
    if (set !== undefined) return setToken(negation === '^', set);
    if (text === '*') return undefined;
    const code = (escaped ?? text).charCodeAt(0);
    return (byte) => text === '?' || byte === code;
  });
}

/** Backtracks only to the last star; a regular expression could take exponential time. */
function matchesTokens(tokens: Token[], name: Uint8Array): boolean {
  let [token, at, afterStar, starEnd] = [0, 0, -1, 0];
  while (at < name.length || token < tokens.length) {
    const byte = name[at];
    if (token < tokens.length && !tokens[token]) {
      [afterStar, starEnd] = [++token, at];
    } else if (byte !== undefined && tokens[token]?.(byte)) {
      token++;
      at++;
    } else if (afterStar < 0 || starEnd === name.length) {
      return false;
    } else {
      [token, at] = [afterStar, ++starEnd];
    }
  }
  return true;
}

export class Filter {
  /** What all selected names start with. */
  readonly prefix: string;
  readonly isPattern: boolean;
  private readonly literal: Uint8Array;
  private readonly tokens: Token[];

  constructor(readonly text: string) {
    this.isPattern = SPECIAL.test(text);
    this.prefix = this.isPattern ? text.slice(0, text.search(SPECIAL)) : text;
    this.literal = bytesOf({ name: text });
    this.tokens = tokensOf(binary({ name: text }));
  }

  /** For a name that starts with the prefix. */
  matches(named: Named): boolean {
    if (!this.isPattern) return true;
    const name = bytesOf(named);
    return this.literal.every((byte, at) => name[at] === byte) || matchesTokens(this.tokens, name);
  }
}
