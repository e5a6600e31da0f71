// SPDX-License-Identifier: Apache-2.0
/* dialogs: the three questions of the page, and the line at its foot that says how something ended. */
import { at, setText, tell } from './dom';

/** Stays until it is closed or something else is to be said. */
export function notice(text: string, isBad = false): void {
  const line = at('notice');
  line.className = isBad ? 'bad' : '';
  line.hidden = text === '';
  setText(line.querySelector('p') as Element, text);
}

at('notice').querySelector('button')?.addEventListener('click', () => notice(''));

/** Before what cannot be undone. */
export function isSure(title: string, text: string, yes: string): Promise<boolean> {
  const dialog = at<HTMLDialogElement>('sure');
  setText(at('sure-title'), title);
  setText(at('sure-text'), text);
  setText(at('sure-yes'), yes);
  dialog.returnValue = '';
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.addEventListener('close', () => resolve(dialog.returnValue === 'yes'), { once: true });
  });
}

at('sure-no').addEventListener('click', () => at<HTMLDialogElement>('sure').close('no'));
at('sure-yes').addEventListener('click', () => at<HTMLDialogElement>('sure').close('yes'));

/** Opens a dialog with a form. Each time it is sent, attempt says what is wrong with it, or nothing: then the dialog
 * closes. Resolves when it is closed, however that happens. */
export function fillIn(id: string, attempt: (entries: FormData) => Promise<string>): Promise<void> {
  const dialog = at<HTMLDialogElement>(id);
  const form = dialog.querySelector('form') as HTMLFormElement;
  const wrong = dialog.querySelector('.wrong') as HTMLElement;
  const stop = new AbortController();
  let isPending = false; // a double click must not write twice
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (isPending) return;
    isPending = true;
    tell(wrong, '');
    tell(wrong, await attempt(new FormData(form)).finally(() => (isPending = false)));
    if (wrong.hidden) dialog.close();
  };
  form.reset();
  tell(wrong, '');
  form.addEventListener('submit', (event) => void submit(event), { signal: stop.signal });
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.addEventListener('close', () => (stop.abort(), resolve()), { once: true });
  });
}
