// SPDX-License-Identifier: Apache-2.0
/* detail: an opened row. A number has a chart and each node's contribution, a meter its usage, and the other types
 * their contents. Every write needs a typed number or a confirmation. */
import { add, remove, set } from './changes';
import { AMOUNT, COUNT, Chart } from './chart';
import { drawLimits, membersOf, textOf, type Limit } from './contents';
import { notice } from './dialogs';
import { make, setText } from './dom';
import type { Entry, Key, KeyType } from './key';
import { fitsInPath } from './names';
import { typedDecimal, typedInteger } from './numbers';
import { partsOf } from './parts';
import { Usage } from './usage';
import { Failure } from './wire';

const LIMIT_PAUSE_MS = 500; // less than the list's refresh interval

type Contents = HTMLElement | Limit[];

const CONTRIBUTIONS = { caption: 'Contribution by node', load: partsOf };
const BREAKDOWNS: Partial<Record<KeyType, { caption: string; load: (entry: Entry) => Promise<Contents> }>> = {
  counter: CONTRIBUTIONS,
  decimal: CONTRIBUTIONS,
  string: { caption: 'Value', load: textOf },
  hash: { caption: 'Fields', load: membersOf },
  zset: { caption: 'Members by score', load: membersOf },
  set: { caption: 'Members', load: membersOf },
};

/** Submitting empties the field, so a double click writes once. */
function numberForm(key: Key, label: string, button: string, write: (digits: string) => Promise<void>): HTMLElement {
  const input = make('input', { autocomplete: 'off', size: '8', required: true });
  const submit = (event: Event): void => {
    event.preventDefault();
    const isDecimal = key.type === 'decimal';
    const digits = (isDecimal ? typedDecimal : typedInteger)(input.value);
    const wanted = isDecimal ? 'a number with up to 12 decimal places' : 'a signed 64-bit integer, such as 5 or -5';
    if (digits === undefined) return notice(`Enter ${wanted}.`, true);
    input.value = '';
    void write(digits);
  };
  return make('form', { submit }, make('label', {}, `${label} `, input), make('button', {}, button));
}

/** A decimal is a counter whenever it is whole, and keeps its detail meanwhile. */
const layoutOf = ({ type }: Key): KeyType => (type === 'decimal' ? 'counter' : type);

export class Detail {
  readonly element: HTMLTableRowElement;
  private readonly layout: KeyType;
  private readonly chart: Chart | undefined;
  private readonly usage: Usage | undefined;
  private readonly caption = make('figcaption');
  private readonly breakdown = make('div', { class: 'breakdown' });
  private readonly expiry = make('p', { class: 'hint' });
  private loaded: Entry | undefined; // the state that the breakdown belongs to
  private loadedAt = 0;
  private isLimit = false;
  private isLoading = false;

  constructor(private readonly key: Key, showsName: boolean, onWritten: () => void, onRemoved: () => void) {
    this.layout = layoutOf(key);
    const removal = async (): Promise<void> => {
      if (await remove(key)) onRemoved();
    };
    const show = async (write: Promise<Entry | undefined>): Promise<void> => {
      const before = key.entry;
      const result = await write;
      if (result && key.entry === before) key.change(result); // the watch has not reported it yet
      onWritten();
    };
    const actions = make('div', { class: 'acts' },
      make('button', { type: 'button', class: 'danger', click: () => void removal() }, 'Delete …'));
    if (this.layout === 'counter') {
      actions.prepend(
        numberForm(key, 'Amount', 'Add', (digits) => show(add(key, digits))),
        numberForm(key, 'New value', 'Set …', (digits) => show(set(key, digits))));
    }
    if (key.isNumber) this.chart = new Chart('Recent values', ['value'], key.type === 'decimal' ? AMOUNT : COUNT);
    if (key.type === 'meter') this.usage = new Usage(key);
    const figures = make('div', { class: 'figures' }, this.chart?.element ?? this.usage?.element ?? '');
    const caption = BREAKDOWNS[this.layout]?.caption;
    setText(this.caption, caption ?? '');
    if (caption) figures.append(make('figure', {}, this.caption, this.breakdown));
    const name = make('p', { class: 'whole', hidden: !showsName }, make('bdi', {}, key.label));
    this.element = make('tr', { class: 'detail' }, make('td', { colspan: '7' }, name, figures, this.expiry, actions));
  }

  fitsKey(): boolean {
    return this.layout === layoutOf(this.key);
  }

  update(): void {
    const { key } = this;
    this.chart?.add(key.exists ? Number(key.digits) : null);
    this.usage?.update();
    const end = new Date(key.expiresAt);
    setText(this.expiry, Number.isNaN(end.getTime()) ? '' : `Expires on ${end.toLocaleString('en-GB')}.`);
    // A limit's requests lapse without any change to its key.
    const isStale = this.loaded !== key.entry || (this.isLimit && performance.now() - this.loadedAt > LIMIT_PAUSE_MS);
    if (!key.exists) this.showBreakdown(this.isLimit ? [] : make('div'));
    else if (isStale && !this.isLoading) void this.loadBreakdown(key.entry);
  }

  destroy(): void {
    this.chart?.destroy();
    this.usage?.destroy();
    this.element.remove();
  }

  /** Leaves equal contents alone, since the user may have selected their text. */
  private showBreakdown(contents: Contents): void {
    const element = Array.isArray(contents) ? drawLimits(contents) : contents;
    this.isLimit = Array.isArray(contents);
    setText(this.caption, this.isLimit ? 'Rate limit' : BREAKDOWNS[this.layout]?.caption ?? '');
    if (!element.isEqualNode(this.breakdown.firstChild)) this.breakdown.replaceChildren(element);
  }

  private async loadBreakdown(entry: Entry): Promise<void> {
    const load = BREAKDOWNS[this.layout]?.load;
    if (!load) return;
    this.isLoading = true;
    try {
      const unsafe = make('p', { class: 'hint' }, 'Browsers cannot send this name in a URL. Use a Redis client.');
      this.showBreakdown(fitsInPath(entry) ? await load(entry) : unsafe);
      this.loaded = entry;
      this.loadedAt = performance.now();
    } catch (failure) {
      if (!(failure instanceof Failure)) throw failure;
      this.breakdown.replaceChildren(make('p', { class: 'hint' }, `Cannot read this key: ${failure.message}.`));
    } finally {
      this.isLoading = false;
    }
  }
}
