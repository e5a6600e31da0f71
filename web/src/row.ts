// SPDX-License-Identifier: Apache-2.0
/* row: one key in the list. Its only control opens the detail below it, or a budget on the Budgets page. */
import { literal } from './catalog';
import { Detail } from './detail';
import { make, setText } from './dom';
import { TYPE_NAMES, type Key } from './key';
import { decimal, duration, grouped } from './numbers';
import type { Ranked } from './ranking';
import { readMonth } from './totals';
import { changeView } from './view';
import { nodeTime } from './wire';

const MONTH_REFRESH_MS = 10_000;

export class Row {
  private readonly element: HTMLTableRowElement;
  private readonly opener: HTMLButtonElement;
  private readonly value = make('bdi');
  private readonly type = make('td', { class: 'type' });
  private readonly requests = make('td', { class: 'number requests', 'data-label': 'requests' });
  private readonly rejections = make('td', { class: 'number rejections', 'data-label': 'rejected' });
  private readonly rate = make('td', { class: 'number rate' });
  private readonly ttl = make('td', { class: 'number ttl', 'data-label': 'TTL' });
  private detail: Detail | undefined;
  private figures: Ranked | undefined;
  private monthDueAt = 0;

  constructor(private readonly key: Key, private readonly onToggle: (opens: boolean) => void) {
    const click = (): void => (this.isBudget ? this.showBudget() : onToggle(!this.isOpen));
    this.opener = make('button', { type: 'button', 'aria-expanded': 'false', click }, make('bdi', {}, key.label));
    const value = make('td', { class: 'number value' }, this.value);
    this.element = make('tr', {}, make('th', { scope: 'row' }, this.opener),
      value, this.type, this.requests, this.rejections, this.rate, this.ttl);
  }

  get isOpen(): boolean {
    return this.opener.getAttribute('aria-expanded') === 'true';
  }

  get elements(): Element[] {
    return this.detail ? [this.element, this.detail.element] : [this.element];
  }

  /** This may change `elements`. */
  update(figures: Ranked | undefined, isOpen: boolean): void {
    const { key } = this;
    this.figures = figures;
    setText(this.requests, figures?.requests ? grouped(figures.requests) : '');
    setText(this.rejections, figures?.rejections ? grouped(figures.rejections) : '');
    this.opener.setAttribute('aria-expanded', String(isOpen));
    if (this.detail && (!isOpen || (key.exists && !this.detail.fitsKey()))) {
      this.detail.destroy();
      this.detail = undefined;
    }
    if (isOpen && key.exists && !this.detail) {
      const isTruncated = this.opener.scrollWidth > this.opener.clientWidth;
      this.detail = new Detail(key, isTruncated, () => this.showState(), () => this.onToggle(false));
    }
    this.showState();
  }

  /** A meter's entry has no value, so its row asks for one. Call while the row is shown. */
  async refreshMonth(): Promise<void> {
    const { key } = this;
    if (!key.exists || key.type !== 'meter' || performance.now() < this.monthDueAt) return;
    this.monthDueAt = Infinity;
    const total = await readMonth(key.entry, () => this.element.isConnected);
    if (!this.element.isConnected) return;
    key.month = total === undefined ? 'unavailable' : grouped(total);
    this.monthDueAt = performance.now() + MONTH_REFRESH_MS;
    this.showState();
  }

  private get isBudget(): boolean {
    return !this.key.exists && this.figures?.type === 'budget';
  }

  private showBudget(): void {
    const { entry, label } = this.key;
    changeView({ show: 'budgets', budgets: literal(entry.name ?? ''), below: '', budget: label, budget_page: '1' });
  }

  private showState(): void {
    const { key, isBudget } = this;
    // The node does not record what rejected a request, and a budget that was never created rejects too.
    const absence = isBudget ? '' : this.figures?.rejections ? 'no such key or budget' : 'does not exist';
    const type = `${TYPE_NAMES[key.type]}${key.type === 'meter' ? ', this month' : ''}`;
    this.element.classList.toggle('gone', !key.exists && !isBudget);
    this.value.className = key.exists && key.type === 'string' ? 'text' : '';
    setText(this.type, key.exists ? type : isBudget ? 'budget' : '');
    setText(this.value, key.exists ? key.summary : key.reportedAt ? absence : '');
    setText(this.rate, key.rate === 0 ? '' : `${key.rate > 0 ? '+' : ''}${decimal(key.rate)}/s`);
    setText(this.ttl, key.expiresAt === Infinity ? '' : duration(Math.max(0, key.expiresAt - nodeTime())));
    this.detail?.update();
  }
}
