/** Shares a store, and calls the methods that its parent names. */
import { open } from './support.js';

const store = await open(process.argv[2], { shared: true });
process.on('message', async ([method, ...words]) => {
  await store[method](...words);
  process.send('done');
});
process.send('open');
