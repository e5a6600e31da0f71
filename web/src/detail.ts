// SPDX-License-Identifier: Apache-2.0
/* detail: an opened row. A counter has a chart and each node's contribution; a hash has its fields.
 * Every write needs a typed number or a confirmation. */
import { add, remove, set } from './changes';
import { COUNT, Chart } from './chart';
import { notice } from './dialogs';
import { make, setText } from './dom';
import { fieldsOf } from './fields';
import type { Key } from './key';
import { typedInteger } from './numbers';
import { partsOf } from './parts';
import type { Entry } from './stream';
import { Failure } from './wire';

/** Submitting empties the field, so a double click writes once. */
function numberForm(label: string, button: string, write: (digits: string) => Promise<unknown>): HTMLFormElement {
  const input = make('input', { autocomplete: 'off', size: '8', required: true });
  const submit = (event: Event): void => {
    event.preventDefault();
    const digits = typedInteger(input.value);
    if (digits === undefined) return notice('Enter a signed 64-bit integer, such as 5 or -5.', true);
    input.value = '';
    void write(digits);
  };
  return make('form', { submit }, make('label', {}, `${label} `, input), make('button', {}, button));
}

export class Detail {
  readonly element: HTMLTableRowElement;
  readonly isHash: boolean;
  private readonly chart: Chart | undefined;
  private readonly breakdown = make('div', { class: 'breakdown' });
  private readonly expiry = make('p', { class: 'hint' });
  private loaded: Entry | undefined; // the state that the breakdown belongs to
  private isLoading = false;

  constructor(private readonly key: Key, showsName: boolean, onWritten: () => void, onRemoved: () => void) {
    this.isHash = key.isHash;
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
    const caption = make('figcaption', {}, key.isHash ? 'Fields' : 'Contribution by node');
    const figures = make('div', { class: 'figures' }, make('figure', {}, caption, this.breakdown));
    if (!key.isHash) {
      this.chart = new Chart('Recent values', ['value'], COUNT);
      figures.prepend(this.chart.element);
      actions.prepend(
        numberForm('Amount', 'Add', (digits) => show(add(key.entry, digits))),
        numberForm('New value', 'Set …', (digits) => show(set(key.entry, key.digits, digits))));
    }
    const name = make('p', { class: 'whole', hidden: !showsName }, make('bdi', {}, key.label));
    this.element = make('tr', { class: 'detail' }, make('td', { colspan: '4' }, name, figures, this.expiry, actions));
  }

  update(): void {
    const { key } = this;
    this.chart?.add(key.exists ? Number(key.digits) : null);
    const end = new Date(key.expiresAt);
    setText(this.expiry, Number.isNaN(end.getTime()) ? '' : `Expires on ${end.toLocaleString('en-GB')}.`);
    if (!key.exists) this.breakdown.replaceChildren();
    else if (this.loaded !== key.entry && !this.isLoading) void this.loadBreakdown(key.entry);
  }

  destroy(): void {
    this.chart?.destroy();
    this.element.remove();
  }

  private async loadBreakdown(entry: Entry): Promise<void> {
    this.isLoading = true;
    try {
      this.breakdown.replaceChildren(await (this.isHash ? fieldsOf(entry) : partsOf(entry)));
      this.loaded = entry;
    } catch (failure) {
      if (!(failure instanceof Failure)) throw failure;
      this.breakdown.replaceChildren(make('p', { class: 'hint' }, `Cannot read this key: ${failure.message}.`));
    } finally {
      this.isLoading = false;
    }
  }
}
