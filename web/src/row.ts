// SPDX-License-Identifier: Apache-2.0
/* row: one counter or hash in the list. Its only control opens the detail below it. */
import { Detail } from './detail';
import { make, setText } from './dom';
import type { Key } from './key';
import { counted, decimal, duration, grouped } from './numbers';
import { nodeTime } from './wire';

function valueText(key: Key): string {
  if (!key.exists) return 'removed';
  return key.isHash ? counted(Number(key.digits), 'field') : grouped(key.digits);
}

function rateText(key: Key): string {
  if (key.rate === 0) return '';
  return key.isHash ? 'active' : `${key.rate > 0 ? '+' : ''}${decimal(key.rate)}/s`;
}

export class Row {
  private readonly element: HTMLTableRowElement;
  private readonly opener: HTMLButtonElement;
  private readonly value = make('td', { class: 'number value' });
  private readonly rate = make('td', { class: 'number rate' });
  private readonly ttl = make('td', { class: 'number ttl' });
  private detail: Detail | undefined;

  constructor(private readonly key: Key, private readonly onRemoved: () => void) {
    const click = (): void => (this.isOpen ? this.close() : this.open());
    this.opener = make('button', { type: 'button', 'aria-expanded': 'false', click }, make('bdi', {}, key.label));
    this.element = make('tr', {}, make('th', { scope: 'row' }, this.opener), this.value, this.rate, this.ttl);
  }

  get isOpen(): boolean {
    return this.detail !== undefined;
  }

  get elements(): Element[] {
    return this.detail ? [this.element, this.detail.element] : [this.element];
  }

  update(): void {
    const { key } = this;
    this.element.classList.toggle('gone', !key.exists);
    setText(this.value, valueText(key));
    setText(this.rate, rateText(key));
    setText(this.ttl, key.expiresAt === Infinity ? '' : duration(Math.max(0, key.expiresAt - nodeTime())));
    if (this.detail && key.exists && this.detail.isHash !== key.isHash) this.close();
    this.detail?.update();
  }

  close(): void {
    this.opener.setAttribute('aria-expanded', 'false');
    this.detail?.destroy();
    this.detail = undefined;
  }

  private open(): void {
    this.opener.setAttribute('aria-expanded', 'true');
    const isTruncated = this.opener.scrollWidth > this.opener.clientWidth;
    this.detail = new Detail(this.key, isTruncated, () => this.update(), this.onRemoved);
    this.element.after(this.detail.element);
    this.detail.update();
  }
}
