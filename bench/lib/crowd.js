/**
 * The slow and idle clients of `npm run bench -- crowd`: `node crowd.js URL SENDERS OPEN`. They run in a separate
 * process so that their own cost does not affect the measurement.
 *
 * Holds OPEN connections that are idle after one request, and SENDERS connections that send a byte a second, half of
 * them in the headers and half in the body. Reconnects when the node closes a connection. Prints "there" once they are
 * connected, and then each second the number of open connections and of those closed so far.
 */
import { connect } from 'node:net';
import { setInterval } from 'node:timers';

const [url, senders, open] = process.argv.slice(2);
const { hostname, port, host } = new URL(url);

/** Limits concurrent connection attempts, because the listen backlog is short. */
const openingMax = 100;
const crawlMs = 1000;
/** Reconnections are spread randomly over this time. */
const reconnectMsMax = 5000;

const idle = {
  hello: `GET /livez HTTP/1.1\r\nHost: ${host}\r\n\r\n`,
  more: undefined,
};
const slowHead = { hello: `PUT /v1/kv/crowd HTTP/1.1\r\nHost: ${host}\r\nX-Slow: `, more: 'x' };
const slowBody = {
  hello: `PUT /v1/kv/crowd HTTP/1.1\r\nHost: ${host}\r\nContent-Length: 100000\r\n\r\n`,
  more: 'x',
};

const there = new Set();
let [closed, opening] = [0, 0];
const waiting = [];

function openConnection(kind) {
  if (opening >= openingMax) return void waiting.push(kind);
  opening += 1;
  const socket = connect({ host: hostname, port: Number(port) });
  let counted = true;
  const settled = () => {
    if (!counted) return;
    counted = false;
    opening -= 1;
    const next = waiting.shift();
    if (next !== undefined) openConnection(next);
  };
  socket.once('connect', () => {
    settled();
    there.add(socket);
    socket.write(kind.hello);
  });
  socket.kind = kind;
  socket.resume();
  socket.on('error', () => undefined);
  socket.once('close', () => {
    settled();
    there.delete(socket);
    closed += 1;
    setTimeout(() => openConnection(kind), Math.random() * reconnectMsMax);
  });
}

for (let i = 0; i < Number(open); i += 1) openConnection(idle);
for (let i = 0; i < Number(senders); i += 1) {
  setTimeout(() => openConnection(i % 2 === 0 ? slowHead : slowBody), Math.random() * reconnectMsMax);
}

let isAnnounced = false;
// Each sender sends one byte a second, and the senders are spread over that second.
let turn = 0;
const turns = 20;
setInterval(() => {
  turn = (turn + 1) % turns;
  let number = 0;
  for (const socket of there) {
    number += 1;
    if (socket.kind.more !== undefined && number % turns === turn) socket.write(socket.kind.more);
  }
}, crawlMs / turns);
setInterval(() => {
  // A few connections are always about to reconnect.
  if (!isAnnounced && there.size >= 0.98 * (Number(open) + Number(senders))) {
    isAnnounced = true;
    console.log('there');
  }
  if (isAnnounced) console.log(JSON.stringify({ there: there.size, closed }));
}, 1000);
