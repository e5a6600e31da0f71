// SPDX-License-Identifier: Apache-2.0
/* dom: elements with little to write. All text goes in as text; there is no way from here to markup, and the page's
 * policy forbids the others. */

type Attributes = Record<string, string | boolean | ((event: Event) => void)>;

/** A function is a listener for the event of that name; true is an attribute without a value, false is none. */
export function make<K extends keyof HTMLElementTagNameMap>(
  tag: K,
  attributes: Attributes = {},
  ...children: (Node | string)[]
): HTMLElementTagNameMap[K] {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'function') element.addEventListener(name, value);
    else if (value !== false) element.setAttribute(name, value === true ? '' : value);
  }
  element.append(...children);
  return element;
}

/** What page.html has under this id. */
export function at<T extends Element = HTMLElement>(id: string): T {
  const element = document.querySelector<T>(`#${id}`);
  if (!element) throw new Error(`no #${id}`);
  return element;
}

/** Leaves equal text alone: a reader may have selected it, and a screen reader would say it again. */
export function setText(element: Element, text: string): boolean {
  if (element.textContent === text) return false;
  element.textContent = text;
  return true;
}

/** An empty text hides the element. */
export function tell(element: HTMLElement, text: string): void {
  element.hidden = text === '';
  setText(element, text);
}

/** Puts children in this order, and touches nothing when they stand so: who types in one of them goes on typing. */
export function arrange(parent: Element, children: Element[]): void {
  const same = parent.children.length === children.length && children.every((child, i) => parent.children[i] === child);
  if (same) return;
  const active = document.activeElement;
  parent.replaceChildren(...children);
  if (active instanceof HTMLElement && parent.contains(active)) active.focus({ preventScroll: true });
}

const TYPING_MS = 200;

/** Calls the listener when the user pauses. Returns a function that says whether such a call is still due. */
export function onTyped(input: HTMLInputElement, listener: () => void): () => boolean {
  let timer = 0;
  input.addEventListener('input', () => {
    clearTimeout(timer);
    timer = window.setTimeout(() => {
      timer = 0;
      listener();
    }, TYPING_MS);
  });
  return () => timer !== 0;
}
