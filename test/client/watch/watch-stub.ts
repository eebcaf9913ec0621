/** Helpers for watches against scripted nodes. */
import type { ServerResponse } from 'node:http';
import { expect } from 'vitest';
import { cursorVersions } from '../../../src/api/watch-cursor.ts';
import {
  connect,
  FlotillaError,
  type ConnectOptions,
  type Store,
  type WatchEvent,
} from '../../../src/client/connect.ts';
import { refusal, startStub, type Script, type StubNode } from '../support/stub-node.ts';

export const toClose: { close(): Promise<void> }[] = [];
export async function closeAll(): Promise<void> {
  for (const one of toClose.splice(0)) await one.close();
}

export interface WatchedNode extends StubNode {
  /** The cursor that each watch request resumed from. */
  readonly cursors: () => unknown[];
  readonly watches: () => StubNode['requests'];
}

/** The script sees and counts only watch requests. The node serves no partition map. */
export async function watchStub(script: Script): Promise<WatchedNode> {
  let count = 0;
  const node = await startStub((request) =>
    request.url.pathname === '/v1/watch' ? script(request, (count += 1)) : refusal('not_found'),
  );
  toClose.push(node);
  const watches = () => node.requests.filter(({ url }) => url.pathname === '/v1/watch');
  return { ...node, watches, cursors: () => watches().map(({ headers }) => headers['last-event-id']) };
}

export function storeOf(servers: string | readonly string[], options?: ConnectOptions): Store {
  const store = connect(servers, options);
  toClose.push(store);
  return store;
}

export type Event = WatchEvent;

export async function take<Taken = Event>(events: AsyncIterable<Taken>, count: number): Promise<Taken[]> {
  const taken: Taken[] = [];
  for await (const event of events) if (taken.push(event) === count) break;
  return taken;
}

export const cursorsOf = (events: readonly Event[]) => events.map(({ cursor }) => cursor);

export async function errorOf(events: AsyncIterable<unknown>): Promise<FlotillaError> {
  const error = await take(events, Infinity).then(
    () => undefined,
    (caught: unknown) => caught,
  );
  expect(error).toBeInstanceOf(FlotillaError);
  return error as FlotillaError;
}

export const send = (response: ServerResponse | undefined, ...lines: object[]): void =>
  void response?.write(lines.map((line) => `${JSON.stringify(line)}\n`).join(''));

/** A cursor that the client takes for one of this kind. */
export const cursorOf = (kind: keyof typeof cursorVersions, step = 0): string =>
  Buffer.of(cursorVersions[kind], step).toString('base64url');

export const breaks = (response: ServerResponse): void => void setTimeout(() => response.destroy(), 5);
export const ends = (response: ServerResponse): void => void response.end();

/** Two nodes. `scripts` are the responses to successive watch requests, whichever node gets them. */
export async function pair(
  ...scripts: readonly ReturnType<Script>[]
): Promise<{ store: Store; asked: () => unknown[] }> {
  const asked: { node: number; from: unknown }[] = [];
  const at = (node: number) =>
    watchStub(({ headers }) => scripts[asked.push({ node, from: headers['last-event-id'] }) - 1]);
  const nodes = [await at(0), await at(1)];
  const others = () => new Set(asked.map(({ node }) => node)).size;
  const store = storeOf(nodes.map(({ url }) => url));
  return { store, asked: () => [...asked.map(({ from }) => from), `${others()} nodes`] };
}
