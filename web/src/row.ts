// SPDX-License-Identifier: Apache-2.0
/* row: one counter in the list, and below it, once it is opened, what it is made of and what can be done to it. */
import { add, remove, set } from './changes';
import { make, setText } from './dom';
import { notice } from './dialogs';
import { shown, type Named } from './names';
import { grouped, typedInteger } from './numbers';
import { partsOf } from './parts';
import type { Value } from './stream';

const PARTS_MS = 500; // between two questions for the parts of a value that keeps changing
const NO_INTEGER = 'Enter a signed 64-bit integer, such as 5 or -5.';

/** One field and one button; act gets the digits. */
function smallForm(label: string, value: string, button: string, act: (digits: string) => void): HTMLFormElement {
  const input = make('input', { value, autocomplete: 'off', size: '8' });
  const submit = (event: Event): void => {
    event.preventDefault();
    const digits = typedInteger(input.value);
    if (digits === undefined) notice(NO_INTEGER, true);
    else act(digits);
  };
  return make('form', { submit }, make('label', {}, `${label} `, input), make('button', {}, button));
}

export class Row {
  readonly element: HTMLTableRowElement;
  readonly detail: HTMLTableRowElement;
  private readonly value = make('td', { class: 'number' });
  private readonly opener: HTMLButtonElement;
  private readonly whole = make('p', { class: 'whole' }); // the name, where the list cuts it
  private readonly parts = make('div');
  private readonly deadline = make('p', { class: 'hint' });
  private digits = '0';
  private asked = 0; // when the parts were last asked for
  private timer = 0;

  constructor(
    readonly counter: Named,
    private readonly onRemoved: () => void,
  ) {
    const text = shown(counter);
    this.whole.append(make('bdi', {}, text));
    const toggle = (): void => this.toggle();
    const addOne = (): void => this.change(add(counter, '1'));
    this.opener = make('button', { type: 'button', 'aria-expanded': 'false', click: toggle }, make('bdi', {}, text));
    const label = `Add 1 to ${text}`;
    const plus = make('button', { type: 'button', class: 'plus', 'aria-label': label, click: addOne }, '+1');
    this.element = make('tr', {}, make('th', { scope: 'row' }, this.opener), this.value, make('td', {}, plus));
    this.detail = make('tr', { class: 'detail' }, make('td', { colspan: '3' }));
  }

  get isOpen(): boolean {
    return this.opener.getAttribute('aria-expanded') === 'true';
  }

  show(value: Value): void {
    const isGone = value.exists === false;
    const isNews = this.value.textContent !== '';
    const hasChanged = setText(this.value, isGone ? 'removed' : grouped(value.value_string));
    this.digits = value.value_string;
    this.element.classList.toggle('gone', isGone);
    const end = value.expires_at_ms === undefined ? '' : new Date(Number(value.expires_at_ms)).toLocaleString('en-GB');
    setText(this.deadline, end && `Expires on ${end}.`);
    if (!hasChanged || !isNews) return;
    this.value.getAnimations().forEach((animation) => animation.cancel());
    this.value.animate([{ color: 'var(--accent)' }, {}], { duration: 900, easing: 'ease-in' });
    if (this.isOpen) this.askForParts();
  }

  private change(done: Promise<Value | undefined>): void {
    void done.then((value) => value && this.show(value));
  }

  private toggle(): void {
    const opens = !this.isOpen;
    this.opener.setAttribute('aria-expanded', String(opens));
    if (!opens) {
      this.detail.remove();
      return;
    }
    if (!this.parts.isConnected) this.detail.cells[0]?.replaceChildren(...this.inside());
    this.element.after(this.detail);
    this.whole.hidden = this.opener.scrollWidth <= this.opener.clientWidth;
    this.askForParts();
  }

  private inside(): HTMLElement[] {
    const { counter } = this;
    const removal = async (): Promise<void> => {
      if (await remove(counter, this.digits)) this.onRemoved();
    };
    return [
      this.whole,
      this.parts,
      this.deadline,
      make('div', { class: 'acts' },
        smallForm('Amount', '1', 'Add', (digits) => this.change(add(counter, digits))),
        smallForm('New value', '', 'Set …', (digits) => this.change(set(counter, this.digits, digits))),
        make('button', { type: 'button', class: 'danger', click: () => void removal() }, 'Delete …')),
    ];
  }

  /** At once, or when the last question is long enough ago. */
  private askForParts(): void {
    if (this.timer) return;
    this.timer = window.setTimeout(async () => {
      this.asked = performance.now();
      const parts = await partsOf(this.counter);
      this.parts.replaceChildren(parts);
      this.timer = 0;
    }, Math.max(0, this.asked + PARTS_MS - performance.now()));
  }
}
