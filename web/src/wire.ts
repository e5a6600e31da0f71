// SPDX-License-Identifier: Apache-2.0
/* wire: asking the node that this page came from, and what it says when it refuses.
 *
 * Who has to log in is asked by the page itself, not by the browser's own window for that (credentials: omit): so users
 * can change, and the password is nowhere but in this module's memory. */

export const ANSWER_MS_MAX = 5000;

/** Why a request brought nothing. */
export class Failure extends Error {
  constructor(
    readonly status: number, // 0: no answer came
    readonly kind: string, // the last part of a problem's type, as "disk-full"; empty where there is none
    detail: string,
    readonly mayHaveHappened: boolean,
  ) {
    super(detail);
  }
}

export interface Member {
  node: string;
  state: 'joining' | 'alive' | 'indirect' | 'down' | 'left';
  relay?: string; // the member that relays the link to this one
  rtt_ms: number;
  last_heard_ms: number;
  lag_entries: number;
  lag_ms: number;
  version?: string; // this and the sizes are absent until the member reports them
  memory_bytes?: number;
  disk_bytes?: number;
  disk_free_bytes?: number;
  consistency?: 'local' | 'fresh' | 'exact' | 'strict';
  region?: string;
  primary?: boolean;
  voter?: boolean; // for the level strict, in its own region
}

export interface Strict {
  available: boolean;
  voters_chosen: boolean;
  used: boolean;
  voters: number;
  reachable: number;
  failures_tolerated: number;
  reason?: string;
}

export interface Cluster {
  node: string;
  cluster: string;
  clock: 'ok' | 'off';
  clock_ahead_ms: number;
  clock_effect?: string;
  clock_skew_ms: number; // 0 unless the node warns of it
  waits: { warning?: string }[];
  members: Member[];
  strict?: Strict; // absent if a load balancer passes the request to a node of 0.6.0
}

export interface Shard {
  first: number;
  last: number;
  own: boolean;
  primary: string | null;
  nodes: string[];
}

const SKEW_MS_MIN = 3000; // the Date header is too coarse to measure less

let authorization = '';
let database = '0';
let skewMs = 0;

export function selectDatabase(index: string): void {
  database = index;
}

/** Adds the selected database to a route that takes one. */
export function inDatabase(path: string): string {
  return `${path}${path.includes('?') ? '&' : '?'}db=${database}`;
}

/** The same for a read, which takes no turn at the region lock, so that an open dashboard delays no client. */
export function localRead(path: string): string {
  return inDatabase(`${path}${path.includes('?') ? '&' : '?'}consistency=local`);
}

/** The node's clock, so that TTLs are right even if the browser's clock is not. */
export function nodeTime(): number {
  return Date.now() + (Math.abs(skewMs) > SKEW_MS_MIN ? skewMs : 0);
}

const utf8 = (text: string): string => String.fromCharCode(...new TextEncoder().encode(text));

export function logIn(user: string, password: string): void {
  authorization = `Basic ${btoa(utf8(`${user}:${password}`))}`;
}

export function logInWithToken(token: string): void {
  authorization = `Bearer ${utf8(token)}`;
}

export function logOut(): void {
  authorization = '';
}

/** JSON in which numbers with more than 15 digits before the point become strings, which lose no digits. */
export function parse<T>(text: string): T {
  const tokens = /"[^"\\]*(?:\\.[^"\\]*)*"|(?<![.\d])-?\d{16,}(?:\.\d+)?/g;
  const exact = text.replace(tokens, (part) => (part[0] === '"' ? part : `"${part}"`));
  return JSON.parse(exact) as T;
}

async function failureOf(answer: Response): Promise<Failure> {
  const text = await answer.text().catch(() => '');
  try {
    const problem = parse<{ type: string; detail: string; indeterminate: boolean }>(text);
    return new Failure(answer.status, problem.type.split(':').pop() ?? '', problem.detail, problem.indeterminate);
  } catch {
    return new Failure(answer.status, '', `HTTP ${answer.status} ${answer.statusText}`, answer.status >= 500);
  }
}

function noAnswer(): Failure {
  return new Failure(0, '', 'no response', true);
}

export interface Request {
  method?: string;
  json?: string; // the body, as text: values have more digits than a number
  after?: string; // the event to go on from
  signal?: AbortSignal;
}

/** The answer when it is a good one; a Failure is thrown otherwise. */
export async function send(path: string, request: Request = {}): Promise<Response> {
  const headers: Record<string, string> = {};
  if (authorization) headers['Authorization'] = authorization;
  if (request.json !== undefined) headers['Content-Type'] = 'application/json';
  if (request.after) headers['Last-Event-ID'] = request.after;
  const answer = await fetch(path, {
    method: request.method ?? 'GET',
    headers,
    body: request.json ?? null,
    signal: request.signal ?? AbortSignal.timeout(ANSWER_MS_MAX),
    credentials: 'omit',
    cache: 'no-store',
    redirect: 'manual', // the page's policy forbids requests to another shard
  }).catch(() => {
    throw noAnswer();
  });
  if (answer.type === 'opaqueredirect') {
    throw new Failure(307, 'moved', "the key belongs to another shard; use that shard's dashboard", false);
  }
  const date = answer.headers.get('Date');
  if (date) skewMs = Date.parse(date) - Date.now();
  if (!answer.ok) throw await failureOf(answer);
  return answer;
}

export function textOf(answer: Response): Promise<string> {
  return answer.text().catch(() => {
    throw noAnswer();
  });
}

export async function askText(path: string, request: Request = {}): Promise<string> {
  return textOf(await send(path, request));
}

export async function ask<T>(path: string, request: Request = {}): Promise<T> {
  return parse<T>(await askText(path, request));
}

/** What to tell a person whose change was refused. */
export function refusal(failure: unknown): string {
  if (!(failure instanceof Failure)) throw failure;
  if (failure.status === 0) {
    return 'The node did not respond, so the change may have been applied. Check the value before retrying.';
  }
  const reasons: Record<string, string> = {
    unauthenticated: 'your login is no longer valid. Log in again.',
    forbidden: 'permission denied. Log in as a user with access.',
    'out-of-range': 'the value would overflow a signed 64-bit integer.',
    'disk-full': 'the disk of this node is full. Free some space or use another node.',
    'out-of-memory': 'this node has no memory for new counters. Delete some or raise --max-memory.',
    'shutting-down': 'this node is shutting down. Use another node.',
    fenced: 'this node is recovering from a cloned or rolled-back data directory. Try again in a moment.',
    'not-found': 'the key no longer exists.',
  };
  const reason = reasons[failure.kind] ?? `${failure.message}.`;
  return failure.mayHaveHappened ? `The change may have been applied: ${reason}` : `Nothing was changed: ${reason}`;
}
