/** The page's body. Everything that comes from the node is filled in by the script, as text. */
export const markup = `
<header>
  <h1><span class="mark" aria-hidden="true"></span>Flotilla</h1>
  <p class="where"><span id="cluster-name">…</span> · connected to <strong id="node-id">…</strong></p>
  <p class="pill" id="health" role="status">connecting…</p>
  <p class="account" id="account" hidden><span id="account-name"></span> <button type="button" id="sign-out">Sign out</button></p>
</header>
<section class="sign-in" id="sign-in" aria-labelledby="sign-in-title" hidden>
  <h2 id="sign-in-title">Sign in</h2>
  <p class="quiet">This cluster requires a token, such as the contents of admin.token. Only this tab keeps it.</p>
  <form id="sign-in-form" autocomplete="off">
    <label for="token">Token</label>
    <input id="token" type="password" required placeholder="flt_…">
    <label id="plaintext" class="warn" hidden><input id="allow-plaintext" type="checkbox" required> Send it although this connection is not encrypted</label>
    <button type="submit" class="main">Sign in</button>
  </form>
  <p class="bad" id="sign-in-problem" role="alert"></p>
</section>
<p class="banner" id="banner" role="alert" hidden></p>
<main>
  <p class="quiet wide" id="grants" hidden></p>
  <section aria-labelledby="try-title" class="try">
    <h2 id="try-title">Try it</h2>
    <form id="form" autocomplete="off">
      <label for="key">Key</label>
      <input id="key" name="key" required spellcheck="false" autocapitalize="off" placeholder="hello">
      <label for="value">Value <small>(for Set)</small></label>
      <textarea id="value" name="value" rows="3" spellcheck="false" placeholder="world"></textarea>
      <label for="ttl">Time to live <small>(for Set; empty: no expiry)</small></label>
      <input id="ttl" name="ttl" spellcheck="false" autocapitalize="off" placeholder="60s, 5m, 1h30m, 1d">
      <label for="type">Content type <small>(for Set)</small></label>
      <input id="type" name="type" spellcheck="false" autocapitalize="off" placeholder="text/plain; charset=utf-8">
      <div class="buttons">
        <button type="submit" value="get" class="main">Get</button>
        <button type="submit" value="set">Set</button>
        <button type="submit" value="delete">Delete</button>
      </div>
    </form>
    <p id="key-live" class="live" hidden><span class="state" role="status"></span> <small></small></p>
    <div id="result" class="result" role="status" aria-live="polite"><p class="quiet">The result appears here, with its revision, expiry time and responding node.</p></div>
  </section>
  <div class="stack">
  <section aria-labelledby="nodes-title">
    <h2 id="nodes-title">Nodes</h2>
    <table>
      <thead><tr><th scope="col">Node</th><th scope="col">State</th><th scope="col" class="number">Leads</th><th scope="col" class="number">Replicas</th></tr></thead>
      <tbody id="nodes"><tr><td colspan="4" class="quiet">Loading…</td></tr></tbody>
    </table>
  </section>
  <section aria-labelledby="search-title">
    <h2 id="search-title">Find keys</h2>
    <form id="search" autocomplete="off">
      <label for="prefix">Prefix <small>(empty: all keys)</small></label>
      <div class="line">
        <input id="prefix" name="prefix" spellcheck="false" autocapitalize="off" placeholder="user:">
        <button type="submit">Search</button>
      </div>
    </form>
    <p id="list-live" class="live" hidden><span class="state" role="status"></span> <small></small></p>
    <div id="found" class="found" role="status" aria-live="polite"></div>
  </section>
  </div>
  <section aria-labelledby="moves-title" class="wide" id="moves-section" hidden>
    <h2 id="moves-title">Moves <small id="moves-summary"></small></h2>
    <table id="moves-table" hidden>
      <thead><tr><th scope="col">Partition</th><th scope="col">From → to</th><th scope="col">Step</th><th scope="col" class="number">Progress</th></tr></thead>
      <tbody id="moves"></tbody>
    </table>
  </section>
  <section aria-labelledby="partitions-title" class="wide">
    <h2 id="partitions-title">Partitions <small id="partitions-summary"></small></h2>
    <ul id="partitions" class="grid"></ul>
  </section>
</main>
<footer>Nodes and partitions refresh every 2 s · <span id="updated">not updated yet</span> · <a href="/docs">API reference</a></footer>
<noscript><p class="banner">This page needs JavaScript. The same data is available at /v1/cluster, /v1/cluster/partitions and /v1/cluster/operations.</p></noscript>
`;
