// SPDX-License-Identifier: Apache-2.0
/* login: the dialog that asks for a user name and password, or for a bearer token. */
import { fillIn } from './dialogs';
import { at, setText } from './dom';
import { Failure, ask, logIn, logInWithToken, logOut } from './wire';

const WRONG_TOKEN = 'The token is wrong or was revoked.';

/** Returns the error to show, or '' on success. */
async function attempt(entries: FormData): Promise<string> {
  const token = String(entries.get('token')).trim().replace(/^Bearer\s+/i, '');
  const user = token ? token.slice(0, token.lastIndexOf('.')) : String(entries.get('user'));
  if (token) logInWithToken(token);
  else if (user) logIn(user, String(entries.get('password')));
  else return 'Enter a name and password, or a token.';
  try {
    await ask('v1/cluster');
  } catch (failure) {
    logOut();
    if (!(failure instanceof Failure)) throw failure;
    if (failure.status === 401) return token ? WRONG_TOKEN : 'Wrong user name or password.';
    return failure.status === 0 ? 'The node is not responding. Try again.' : `${failure.message}. Try again.`;
  }
  setText(at('leave'), `Log out ${user}`);
  at('leave').hidden = false;
  return '';
}

export async function askForLogin(): Promise<void> {
  await fillIn('login', attempt);
  at('login').querySelector('form')?.reset();
}

at('leave').addEventListener('click', () => {
  logOut();
  location.reload(); // also discards the data on screen
});
