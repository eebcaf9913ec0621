/** The part of the page's script that loads an entry into the form, so that Set changes only what the user edited. */
export const editorScript = String.raw`
/* ---- editing an entry ---- */

const editorFields = ['value', 'ttl', 'type'];

/* The entry in the form: its bytes, its expiry on the clock of performance.now(), and the text put in each field. */
let loaded;

const isUnedited = (id) => loaded?.texts[id] === element(id).value;

function loadEntry({ key, answer, bytes }) {
  if (key !== element('key').value) return;
  let text = '';
  try {
    text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
    element('value').placeholder = '';
  } catch {
    element('value').placeholder = 'Binary data. Set keeps it unless you type a replacement.';
  }
  /* Both times are the node's, since the browser's clock may be wrong. NaN without a TTL. */
  const leftMs = Date.parse(answer.headers.get('Flotilla-Expires-At')) - Date.parse(answer.headers.get('Date'));
  element('value').value = text;
  element('ttl').value = Number.isNaN(leftMs) ? '' : Math.max(1, Math.floor(leftMs / 1000)) + 's';
  element('type').value = answer.headers.get('Content-Type');
  const texts = Object.fromEntries(editorFields.map((id) => [id, element(id).value]));
  loaded = { bytes, texts, expiresAt: performance.now() + leftMs };
}

/* Another key inherits only what the user typed. */
function unloadEntry() {
  for (const id of editorFields.filter(isUnedited)) element(id).value = '';
  element('value').placeholder = 'world';
  loaded = undefined;
}

function pickKey(key) {
  unloadEntry();
  element('form').reset();
  element('key').value = key;
  element('form').requestSubmit(element('form').querySelector('button[value=get]'));
}

/* What Set sends. A textarea cannot hold binary data or CR, so an unedited value is sent as it was read. */
function editedEntry() {
  const body = isUnedited('value') ? loaded.bytes : element('value').value;
  const leftMs = isUnedited('ttl') ? Math.floor(loaded.expiresAt - performance.now()) : NaN;
  const headers = { 'Content-Type': element('type').value.trim() || 'text/plain; charset=utf-8' };
  /* An empty field may create a key, but must not erase a value that the user has not seen. */
  if (body === '' && loaded === undefined) headers['If-None-Match'] = '*';
  return { body, headers, ttl: leftMs > 0 ? leftMs + 'ms' : element('ttl').value.trim() };
}

element('key').addEventListener('input', unloadEntry);

/* Enter triggers Get, the form's first button. In these fields that would discard the user's edits. */
for (const id of ['ttl', 'type']) {
  element(id).addEventListener('keydown', (event) => {
    if (event.key === 'Enter') event.preventDefault();
  });
}
`;
