/** Builds the keys, values and serialized HTTP requests of the load generators. */
import { randomBytes } from 'node:crypto';
import { randomText } from './report.js';

/** `body` is text or bytes. */
export function toWire(url, { method, path, headers = {}, body }) {
  const head = [`${method} ${path} HTTP/1.1`, `Host: ${new URL(url).host}`];
  for (const [name, value] of Object.entries(headers)) head.push(`${name}: ${value}`);
  if (body === undefined) return Buffer.from(`${head.join('\r\n')}\r\n\r\n`);
  head.push(`Content-Length: ${Buffer.byteLength(body)}`);
  const start = `${head.join('\r\n')}\r\n\r\n`;
  return typeof body === 'string' ? Buffer.from(start + body) : Buffer.concat([Buffer.from(start), body]);
}

/** For loads that send each key to its leader. The redirect tells them of a new leader, which forwarding would hide. */
export const leaderOnly = { 'Flotilla-Route': 'redirect' };

export function putRequest(url, key, value) {
  return toWire(url, { method: 'PUT', path: `/v1/kv/${key}`, headers: leaderOnly, body: value });
}

export function getRequest(url, key) {
  return toWire(url, { method: 'GET', path: `/v1/kv/${key}`, headers: leaderOnly });
}

/** Values are random slices of this buffer, because storage would compress identical values to almost nothing. */
const noise = randomBytes(1 << 22);
const noiseAsText = noise.toString('base64url');

/** Offsets stay within the first MiB, which fits in the CPU's cache. */
function randomOffset(length) {
  return Math.floor(Math.random() * Math.min(1 << 20, noise.length - length));
}

export function noiseBytes(length) {
  const from = randomOffset(length);
  return noise.subarray(from, from + length);
}

/** Needs no escaping in JSON, and has six random bits per character. */
export function noiseText(length) {
  const from = randomOffset(length);
  return noiseAsText.slice(from, from + length);
}

const keyDigits = 8;
const zero = 0x30;

export function numberedKey(prefix, number) {
  return prefix + String(number).padStart(keyDigits, '0');
}

/** Overwrites the digits of a `numberedKey` that ends just before `end`. */
export function writeKeyNumber(bytes, end, number) {
  for (let at = end - 1; at >= end - keyDigits; at -= 1) {
    bytes[at] = zero + (number % 10);
    number = Math.floor(number / 10);
  }
}

/**
 * Returns a function from a key number to a GET of that key, or to a PUT with a random value. It reuses one buffer, so
 * it must not be called again before the response to the previous request has arrived.
 */
export function numberedKeyEncoder({ url, method, prefix, valueBytes }) {
  const path = `/v1/kv/${numberedKey(prefix, 0)}`;
  const body = method === 'PUT' ? Buffer.alloc(valueBytes) : undefined;
  const request = toWire(url, { method, path, headers: leaderOnly, body });
  const keyEnd = `${method} ${path}`.length;
  return (number) => {
    writeKeyNumber(request, keyEnd, number);
    if (body === undefined) return request;
    const from = randomOffset(valueBytes);
    noise.copy(request, request.length - valueBytes, from, from + valueBytes);
    return request;
  };
}

const json = { 'Content-Type': 'application/json' };
/** Values are random slices of a text of this size, so that storage cannot compress them away. */
const loadNoiseBytes = 1 << 20;
/** With fewer distinct batches, caches would affect the result. */
const batchesMin = 200;

/**
 * Yields the serialized requests for one server: a put or get for each of its keys, or batches of `batchSize` puts if
 * `operation` is `batch`. `target` selects the format: flotilla, forward (for any node) or etcd.
 */
export function* requestsOf({ target, operation, valueBytes, batchSize }, { url, keys }) {
  const text = randomText(valueBytes + loadNoiseBytes);
  const value = () => {
    const from = Math.floor(Math.random() * loadNoiseBytes);
    return text.slice(from, from + valueBytes);
  };
  if (operation === 'batch') {
    for (let made = 0; made < Math.max(batchesMin, keys.length / batchSize); made += 1) {
      // Consecutive keys, because etcd rejects a transaction with a duplicate key.
      const from = Math.floor(Math.random() * keys.length);
      const puts = Array.from({ length: batchSize }, (_, i) => [keys[(from + i) % keys.length], value()]);
      yield toWire(url, batchRequest(target, puts));
    }
    return;
  }
  for (const key of keys) {
    if (target === 'etcd') yield toWire(url, etcdRequest(operation, key, value()));
    else {
      const get = { method: 'GET', path: `/v1/kv/${key}`, headers: target === 'forward' ? {} : leaderOnly };
      yield toWire(url, operation === 'put' ? { ...get, method: 'PUT', body: value() } : get);
    }
  }
}

function batchRequest(target, puts) {
  if (target === 'etcd') {
    const success = puts.map(([key, value]) => ({ requestPut: { key: base64(key), value: base64(value) } }));
    return { method: 'POST', path: '/v3/kv/txn', headers: json, body: JSON.stringify({ success }) };
  }
  const ops = puts.map(([key, value]) => ({ op: 'put', key, value }));
  return { method: 'POST', path: '/v1/batch', headers: json, body: JSON.stringify({ ops }) };
}

function base64(text) {
  return Buffer.from(text).toString('base64');
}

function etcdRequest(operation, key, value) {
  const [path, fields] = operation === 'put' ? ['put', { value: base64(value) }] : ['range', {}];
  return {
    method: 'POST',
    path: `/v3/kv/${path}`,
    headers: json,
    body: JSON.stringify({ key: base64(key), ...fields }),
  };
}
