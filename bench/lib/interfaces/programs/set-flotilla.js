/** `node set-flotilla.js ENTRY KEY URL...` connects, stores the key as its own value, and closes. */
const [entry, key, ...urls] = process.argv.slice(2);
const { connect } = await import(entry);
const store = connect(urls);
await store.set(key, key);
await store.close();
