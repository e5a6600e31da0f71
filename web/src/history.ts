// SPDX-License-Identifier: Apache-2.0
/* history: the open holds, top-ups, refunds, revocations and past periods of one budget, a page at a time. */
import { make, setText } from './dom';
import { escaped, fitsInPath, shown, type Named } from './names';
import { grouped } from './numbers';
import { Failure, ask, localRead } from './wire';

const PAGE = 20;
const TITLES = { hold: 'Hold', topup: 'Top-up', refund: 'Refund', revoke: 'Revoked', period: 'Period' };

type Item =
  | { type: 'period'; start?: string; end: string; allowance: string; spent: string }
  | { type: 'hold' | 'topup' | 'refund' | 'revoke'; id?: string; id_base64?: string; amount: string; at?: string;
    expires_at?: string };

interface Page {
  history: Item[];
  cursor?: string;
}

/** The node sends times as RFC 3339 in UTC. */
export const moment = (time = ''): string => time.slice(0, 16).replace('T', ' ');

function cellsOf(item: Item): string[] {
  if (item.type === 'period') {
    return ['', `${moment(item.start)} to ${moment(item.end)}`, `${grouped(item.spent)} of ${grouped(item.allowance)}`];
  }
  const id = shown(item.id === undefined ? { name_base64: item.id_base64 ?? '' } : { name: item.id });
  const times = [moment(item.at), item.expires_at && `until ${moment(item.expires_at)}`];
  return [id, times.filter(Boolean).join(' '), grouped(item.amount)];
}

export class History {
  private readonly list = make('ol');
  private readonly status = make('p', { class: 'hint', role: 'status' }, 'Reading …');
  private readonly more = make('button', { type: 'button', hidden: true, click: () => this.extend() }, 'Show more');
  readonly element = make('figure', { class: 'history', tabindex: '-1' },
    make('figcaption', {}, 'History', make('small', {}, 'in UTC')), this.list, this.status, this.more);
  private cursor = '';
  private isExtended = false;
  private isLoading = false;

  constructor(private readonly budget: Named) {}

  /** Reads the first page again, unless the user has asked for more. */
  refresh(): void {
    if (!fitsInPath(this.budget)) setText(this.status, 'Browsers cannot send this name in a URL. Use a Redis client.');
    else if (!this.isExtended) void this.load('');
  }

  private extend(): void {
    this.isExtended = true;
    void this.load(this.cursor);
  }

  private async load(from: string): Promise<void> {
    if (this.isLoading) return;
    this.isLoading = true;
    try {
      const path = localRead(`v1/budgets/${escaped(this.budget)}/history?limit=${PAGE}`);
      let page: Page = { history: [], cursor: from };
      while (page.history.length === 0 && page.cursor !== undefined) {
        page = await ask<Page>(`${path}&cursor=${escaped({ name: page.cursor })}`);
      }
      this.show(page, from !== '');
    } catch (failure) {
      if (!(failure instanceof Failure)) throw failure;
      setText(this.status, `Cannot read the history: ${failure.message}.`);
    } finally {
      this.isLoading = false;
    }
  }

  private show({ history, cursor = '' }: Page, appends: boolean): void {
    const lines = history.map((item) =>
      make('li', {}, ...[TITLES[item.type], ...cellsOf(item)].map((text) => make('bdi', {}, text))));
    // Equal text stays, since the user may have selected it.
    const isSame = lines.map((line) => line.textContent).join('') === this.list.textContent;
    if (appends) this.list.append(...lines);
    else if (!isSame) this.list.replaceChildren(...lines);
    if (!cursor && document.activeElement === this.more) this.element.focus({ preventScroll: true });
    this.cursor = cursor;
    this.more.hidden = !cursor;
    setText(this.status, this.list.firstChild ? '' : 'No open holds, top-ups, refunds or past periods.');
  }
}
