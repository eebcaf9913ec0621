/**
 * Preloaded in the preStop hook's watcher. Each of its pauses takes a millisecond, prints the time that it stands for,
 * and moves DNS to its next state. A state maps names to `found` or an error code. Other names do not exist.
 */
const dns = process.getBuiltinModule('node:dns/promises');
const timers = process.getBuiltinModule('node:timers/promises');

const { zone, states } = JSON.parse(process.env.TEST_DNS);
const { setTimeout: sleep } = timers;
let pauses = 0;
let nowMs = 0;

timers.setTimeout = (ms) => {
  pauses += 1;
  nowMs += ms;
  process.stdout.write(`at ${nowMs / 1000} s\n`);
  return sleep(1);
};

dns.lookup = (host) => {
  const state = states[(pauses - 1) % states.length];
  const [, code = 'ENOTFOUND'] = Object.entries(state).find(([name]) => host === `${name}.${zone}`) ?? [];
  if (code === 'found') return Promise.resolve({ address: '127.0.0.1', family: 4 });
  return Promise.reject(Object.assign(new Error(`getaddrinfo ${code} ${host}`), { code }));
};
