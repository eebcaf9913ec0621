/** Checks the real peer calls of simulated nodes: a decoder must return every field that was sent. */
import { afterAll, beforeAll, expect, vi } from 'vitest';
import type { Rpc } from '../../../src/network/rpc/rpc.ts';
import { RpcServer, type Handler } from '../../../src/network/rpc/server.ts';

const unneeded = [
  // The sender passes a wider object than the message's type.
  /^changes request\.done$/,
  /\.previous\.isUnchanged$/,
  // The caller's transport turns a table back into a list, before the decoder sees it.
  / response\.(columns|rows)\./,
];

/** Fails the surrounding suite if a field is lost. It applies to the nodes that start after its `beforeAll`. */
export function expectNoLostFields(): void {
  const lost = new Set<string>();
  // oxlint-disable-next-line typescript/unbound-method -- It is called with its receiver.
  const { register } = RpcServer.prototype;
  let calls = 0;

  function compare(name: string, sent: unknown, received: unknown): void {
    const arrived = new Map(leavesOf(received, name));
    for (const [path, value] of leavesOf(sent, name)) {
      const other = arrived.get(path);
      const areBytes = value instanceof Uint8Array && other instanceof Uint8Array;
      if (areBytes ? Buffer.compare(value, other) !== 0 : value !== other) lost.add(path.replaceAll(/\.\d+/g, '.*'));
    }
  }

  function registerChecked(this: RpcServer, rpc: Rpc<unknown, unknown>, handler: Handler<unknown, unknown>): void {
    const { name, encodeRequest = same, encodeResponse = same } = rpc;
    const decodeRequest = (payload: unknown): unknown => {
      const request = rpc.decodeRequest(payload);
      calls += 1;
      compare(`${name} request`, payload, request === undefined ? undefined : encodeRequest(request));
      return request;
    };
    register.call(this, { ...rpc, decodeRequest }, (request, from) => {
      const check = (response: unknown): void =>
        compare(`${name} response`, response, rpc.decodeResponse(encodeResponse(response), request));
      const response = handler(request, from);
      if (response instanceof Promise) void response.then(check, same);
      else check(response);
      return response;
    });
  }

  beforeAll(() => {
    const spy = vi.spyOn(RpcServer.prototype, 'register').mockImplementation(registerChecked);
    return () => spy.mockRestore();
  });
  afterAll(() => {
    expect(calls).toBeGreaterThan(0);
    expect([...lost].filter((path) => !unneeded.some((pattern) => pattern.test(path)))).toEqual([]);
  });
}

function same(value: unknown): unknown {
  return value;
}

/** Null and undefined both mean that a field is absent. */
function* leavesOf(value: unknown, path: string): Generator<[path: string, value: unknown], void, void> {
  if (value === undefined || value === null) return;
  if (typeof value !== 'object' || value instanceof Uint8Array) return yield [path, value];
  for (const [name, part] of value instanceof Map ? value : Object.entries(value)) {
    yield* leavesOf(part, `${path}.${name}`);
  }
}
