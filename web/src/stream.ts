// SPDX-License-Identifier: Apache-2.0
/* stream: values as they change, from GET /v1/watch.
 *
 * The browser's EventSource can neither log in nor say why it failed, hence this reader of server-sent events. A stream
 * that ends begins again by itself where it was; what it missed is sent then, or a resync with the values of today. */
import { localRead, parse, send } from './wire';
import type { Entry } from './key';

const RETRY_MS = 1000;
const SILENCE_MS_MAX = 40_000; // the node says something every 15 s

export class Stream {
  private readonly stop = new AbortController();
  private last = '';

  constructor(private readonly query: string, private readonly onEntry: (entry: Entry) => void) {
    void this.run();
  }

  close(): void {
    this.stop.abort();
  }

  private async run(): Promise<void> {
    while (!this.stop.signal.aborted) {
      await this.read().catch(() => undefined); // why, says the page's own question a second later
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }

  private async read(): Promise<void> {
    const silence = new AbortController();
    const signal = AbortSignal.any([this.stop.signal, silence.signal]);
    let timer = setTimeout(() => silence.abort(), SILENCE_MS_MAX);
    try {
      const answer = await send(localRead(`v1/watch?types=all&${this.query}`), { after: this.last, signal });
      const reader = answer.body?.pipeThrough(new TextDecoderStream()).getReader();
      for (let rest = ''; reader; ) {
        const { done, value } = await reader.read();
        if (done) return;
        clearTimeout(timer);
        timer = setTimeout(() => silence.abort(), SILENCE_MS_MAX);
        const events = (rest + value).split('\n\n');
        rest = events.pop() ?? '';
        for (const event of events) this.take(event);
      }
    } finally {
      clearTimeout(timer);
    }
  }

  private take(event: string): void {
    const fields = new Map(event.split('\n').map((line) => [line.slice(0, line.indexOf(':')), line]));
    const field = (name: string): string => fields.get(name)?.slice(name.length + 2) ?? '';
    this.last = field('id') || this.last;
    if (this.stop.signal.aborted) return;
    if (field('event') === 'key') this.onEntry(parse<Entry>(field('data')));
  }
}
