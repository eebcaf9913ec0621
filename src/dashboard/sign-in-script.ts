/**
 * The part of the page's script that signs in and out. The token is kept in the tab's sessionStorage and sent only in
 * the Authorization header. Unlike a cookie, it is never attached to a request that another site causes.
 */
export const signInScript = String.raw`
/* ---- signing in ---- */

const tokenKey = 'flotilla.token';
let token = null;
try {
  token = sessionStorage.getItem(tokenKey);
} catch {
  /* Storage is blocked. The page still works for a cluster without tokens. */
}

const mustSignIn = () => !element('sign-in').hidden;

/* Sends every request of the page. It follows no redirect, so the token reaches only the node that served the page. */
async function request(path, { headers, ...options } = {}) {
  const authorization = token === null ? {} : { Authorization: 'Bearer ' + token };
  const response = await fetch(path, { ...options, headers: { ...authorization, ...headers }, cache: 'no-store', redirect: 'error' });
  if (response.status === 401) askToSignIn();
  return response;
}

function askToSignIn() {
  if (mustSignIn()) return;
  if (token !== null) {
    sessionStorage.removeItem(tokenKey);
    element('sign-in-problem').textContent = 'Your token has expired or was revoked.';
  }
  token = null;
  for (const follower of followers) follower.stop();
  for (const part of document.querySelectorAll('main, footer, .where, #health, #account, #banner')) part.hidden = true;
  element('plaintext').hidden = element('allow-plaintext').disabled = isSecureContext;
  element('sign-in').hidden = false;
  element('token').focus();
}

async function signIn(text) {
  if (!/^flt_[\w-]{43}$/.test(text)) throw new Error('Paste the whole token and nothing else: flt_ and 43 more characters.');
  await fetchJson('/v1/auth/self', { Authorization: 'Bearer ' + text });
  sessionStorage.setItem(tokenKey, text);
  /* Reloading discards whatever an earlier token has read. */
  location.reload();
}

let accountShown = false;

async function showAccount() {
  if (token === null || accountShown) return;
  element('account').hidden = false;
  try {
    const { body: self } = await fetchJson('/v1/auth/self');
    accountShown = true;
    element('account-name').textContent = self.name + ' (' + (self.roles.join(', ') || 'no roles') + ')';
    if (self.read.includes('')) return;
    const listed = (prefixes) => prefixes.map((prefix) => prefix === '' ? 'all keys' : JSON.stringify(prefix)).join(', ') || 'none';
    element('grants').textContent = 'Prefixes of this token. Read: ' + listed(self.read) + '. Write: ' + listed(self.write) + '.';
    element('grants').hidden = false;
    /* A search for all keys would be refused. */
    element('prefix').value ||= self.read[0] ?? '';
  } catch {
    /* The next refresh tries again. */
  }
}

element('sign-in-form').addEventListener('submit', (event) => {
  event.preventDefault();
  signIn(element('token').value.trim()).catch((error) => {
    element('sign-in-problem').textContent = clearWords(error);
  });
});

element('sign-out').addEventListener('click', () => {
  sessionStorage.removeItem(tokenKey);
  location.reload();
});
`;
