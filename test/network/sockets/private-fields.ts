import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';

/** Both ends of a loopback connection. `close` resolves once the server counts no open connection. */
export async function socketPair(): Promise<{ accepted: Socket; client: Socket; close: () => Promise<unknown> }> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [accepted] = (await once(server, 'connection')) as [Socket];
  const close = (): Promise<unknown> => {
    client.destroy();
    return once(server.close(), 'close');
  };
  return { accepted, client, close };
}

/** Imitates a Node version whose TCP handles cannot read into a given buffer. Returns a function that undoes this. */
export async function hideUserBuffers(): Promise<() => void> {
  const { accepted, close } = await socketPair();
  const prototype = Object.getPrototypeOf(Reflect.get(accepted, '_handle')) as object;
  await close();
  // This shadows the method, which TCP handles inherit.
  Object.defineProperty(prototype, 'useUserBuffer', { value: undefined, configurable: true });
  return () => void Reflect.deleteProperty(prototype, 'useUserBuffer');
}
