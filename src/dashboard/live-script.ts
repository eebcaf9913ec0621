/** The part of the page's script that follows changes by `GET /v1/watch` and has what is shown read anew. */
export const liveScript = String.raw`
/* ---- following what is shown ---- */

/* However much changes: a change only says that what is shown is not so any more, and it is read anew no more often than this. */
const redrawsPerSecondMax = 2;
/* A bookmark comes at least every five seconds: three that are missing mean that nobody is there any more. */
const silentMsMax = 15000;
/* A browser opens six connections to a node and no more, for all its tabs together: one that nobody looks at gives its own back. */
const hiddenMsMax = 10000;
const comeBackMs = 500;
const comeBackMsMax = 10000;

const followers = new Set();

async function* linesOf(body) {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  let partial = '';
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const lines = chunk.value.split('\n');
    lines[0] = partial + lines[0];
    partial = lines.pop();
    yield* lines;
  }
}

/*
 * Follows the keys that 'query' names. 'read' reads and draws them anew: each time the stream opens, so that nothing is missed
 * whatever happened before, and after changes that concern what is shown. How it stands is told in 'line'.
 */
class Follower {
  #url; #line; #read; #concerns;
  #source; #cursor; #silence; #hiding; #return;
  #comeBackMs = comeBackMs;
  #busy = false; #dirty = false;
  #seen = 0; #news = '';
  lastType;

  constructor({ query, line, read, concerns }) {
    this.#url = '/v1/watch?' + query;
    this.#line = line;
    this.#read = read;
    this.#concerns = concerns;
    followers.add(this);
    this.#say('warn', 'connecting…');
    this.#open();
  }

  get stopped() {
    return !followers.has(this);
  }

  stop() {
    followers.delete(this);
    this.#close();
    clearTimeout(this.#hiding);
    this.#line.hidden = true;
  }

  /* Whoever comes back soon finds it as it was; later, it begins anew. */
  seen(hidden) {
    clearTimeout(this.#hiding);
    if (hidden) this.#hiding = setTimeout(() => this.#rest(), hiddenMsMax);
    else if (this.#source === undefined && this.#return === undefined) this.#open();
  }

  #rest() {
    this.#close();
    this.#cursor = undefined;
    this.#say('warn', 'paused while the tab is hidden');
  }

  #close() {
    this.#source?.abort();
    this.#source = undefined;
    clearTimeout(this.#silence);
    clearTimeout(this.#return);
    this.#return = undefined;
  }

  #open() {
    this.#close();
    const source = new AbortController();
    this.#source = source;
    this.#heard();
    const lost = () => {
      if (source === this.#source) this.#comeBack('Connection lost.');
    };
    this.#stream(source.signal).then(lost, lost);
  }

  /* Uses fetch, because an EventSource cannot send the Authorization header. */
  async #stream(signal) {
    const resume = this.#cursor === undefined ? {} : { 'Last-Event-ID': this.#cursor };
    const response = await request(this.#url, { headers: { Accept: 'application/x-ndjson', ...resume }, signal });
    if (!response.ok) return this.#ended(await response.json());
    this.#opened();
    for await (const text of linesOf(response.body)) {
      if (signal.aborted) return;
      const { event, cursor, data } = JSON.parse(text);
      if (event === 'end') return this.#ended(data);
      this.#cursor = cursor ?? this.#cursor;
      this.#heard();
      if (['put', 'delete', 'expire'].includes(event)) this.#changed(event, data);
    }
  }

  #opened() {
    this.#comeBackMs = comeBackMs;
    this.#heard();
    this.#say('good', 'live');
    this.#mark();
  }

  #heard() {
    clearTimeout(this.#silence);
    this.#silence = setTimeout(() => this.#comeBack('No data received for ' + silentMsMax / 1000 + ' s.'), silentMsMax);
  }

  #changed(type, change) {
    this.#seen += 1;
    this.lastType = type;
    if (this.#dirty || !this.#concerns(type, change)) return;
    this.#news = type + ' ' + shortened(change.key ?? 'base64 ' + change.keyBase64) + ' at ' + new Date().toLocaleTimeString();
    this.#mark();
  }

  /* The node refused the stream or ended it. */
  #ended(problem) {
    if (problem.code === 'unauthenticated') return askToSignIn();
    if (problem.code === 'cursor_expired') {
      this.#cursor = undefined;
      return this.#comeBack('The watch cursor expired. Reloading.');
    }
    if (!problem.retryable) return this.#giveUp(problem.detail);
    this.#comeBack(problem.detail);
  }

  #comeBack(why) {
    this.#close();
    this.#say('warn', 'reconnecting… ' + why);
    this.#return = setTimeout(() => this.#open(), this.#comeBackMs);
    this.#comeBackMs = Math.min(2 * this.#comeBackMs, comeBackMsMax);
  }

  #giveUp(why) {
    this.#close();
    followers.delete(this);
    this.#say('bad', 'not live: ' + why);
  }

  #mark() {
    this.#dirty = true;
    if (!this.#busy) void this.#redraw();
  }

  async #redraw() {
    this.#busy = true;
    this.#dirty = false;
    const started = performance.now();
    let pauseMs = 1000 / redrawsPerSecondMax;
    try {
      await this.#read(this);
      this.#tellNews(this.#seen === 0 ? '' : this.#seen.toLocaleString('en') + (this.#seen === 1 ? ' change' : ' changes') + (this.#news && ', last ' + this.#news));
      /* What takes long is asked for less often. */
      pauseMs = Math.max(pauseMs, performance.now() - started);
    } catch (error) {
      this.#dirty = true;
      pauseMs = refreshMs;
      this.#tellNews('Refresh failed. ' + clearWords(error));
    }
    setTimeout(() => {
      this.#busy = false;
      if (this.#dirty && !this.stopped) void this.#redraw();
    }, pauseMs);
  }

  #say(state, words) {
    const [told] = this.#line.children;
    this.#line.hidden = false;
    told.className = 'state ' + state;
    told.textContent = words;
  }

  /* Beside how it stands: that is read out to whoever does not see, and this is too much for it. */
  #tellNews(words) {
    if (!this.stopped) this.#line.children[1].textContent = words;
  }
}

document.addEventListener('visibilitychange', () => {
  for (const follower of followers) follower.seen(document.hidden);
});
`;
