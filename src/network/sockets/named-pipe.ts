/**
 * Stands in for Unix sockets on Windows. A named pipe lies in no folder: any user can list the pipes, connect to one, and
 * take the name of one that has closed. A file at the socket's path therefore holds the pipe's random name and two
 * secrets. The caller sends one, the listener responds with the other, and only then does either side pass on any data.
 *
 * Safety: a process that cannot read the file lacks the caller's secret, so the listener sends it nothing. Windows lets
 * no other user add an instance to an open pipe, so an impostor can get that secret only once the listener has closed,
 * when it opens nothing. The impostor still lacks the listener's secret, so it gets no data and is never believed.
 *
 * The listener keeps the file open, and Windows closes it with the process. A file that is not open is never dialed,
 * so an impostor cannot even pass for a listener that is frozen.
 */
import { randomBytes, timingSafeEqual } from 'node:crypto';
import fs from 'node:fs';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { retryWhileInUse } from '../../base/platform.ts';
import { clearTimeout, setTimeout } from '../../base/real-timers.ts';

/** The content of the file, in this order. */
interface Rendezvous {
  readonly pipe: string;
  readonly callerSecret: Buffer;
  readonly listenerSecret: Buffer;
}

const fieldBytes = 32;
const fileBytes = 3 * fieldBytes;

/** A connection that has proved nothing after this time is closed. */
const proofTimeoutMs = 30_000;

/** UV_FS_O_EXLOCK, which `fs.constants` lacks. The open fails with EBUSY while any other handle of the file exists. */
const exclusiveFlag = 0x1000_0000;

/** Listens before it returns. Undefined if it cannot. Connections start paused. */
export function listenPipe(path: string, onConnection: (socket: Socket) => void): Server | undefined {
  const content = randomBytes(fileBytes);
  const { pipe, callerSecret, listenerSecret } = rendezvousIn(content);
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    const drop = (): void => void socket.destroy();
    const timer = setTimeout(drop, proofTimeoutMs).unref();
    socket.on('error', drop).on('end', drop).unref();
    socket.once('close', () => clearTimeout(timer));
    readSecret(socket, callerSecret, (isProved) => {
      if (!isProved) return drop();
      clearTimeout(timer);
      socket.write(listenerSecret, () => {
        if (socket.destroyed || !server.listening) return drop();
        onConnection(socket.off('end', drop).ref());
      });
    });
  });
  server.on('error', () => undefined).listen({ path: pipe, exclusive: true });
  if (!server.listening) return undefined;
  try {
    return holdingFile(server, path, content);
  } catch {
    server.close();
    return undefined;
  }
}

/** Like a Unix socket, the connection fails with ENOENT or ECONNREFUSED if nothing listens at `path`. */
export function dialPipe(path: string): Socket {
  return new PipeConnection(path) as unknown as Socket;
}

/** Creates the file, and keeps it open until `close` is called. The event `close` would wait for the connections. */
function holdingFile(server: Server, path: string, content: Buffer): Server {
  const file = fs.openSync(path, 'wx');
  try {
    fs.writeFileSync(file, content);
  } catch (error) {
    fs.closeSync(file);
    throw error;
  }
  const close = server.close.bind(server);
  server.close = (callback) => {
    if (server.listening) fs.closeSync(file);
    return close(callback);
  };
  return server;
}

/** Throws unless a listener may have the file open. */
function readRendezvous(path: string): Rendezvous {
  const content = retryWhileInUse(() => (isOpenElsewhere(path) ? fs.readFileSync(path) : undefined));
  if (content?.length !== fileBytes) throw failure('ECONNREFUSED', path);
  return rendezvousIn(content);
}

function isOpenElsewhere(path: string): boolean {
  try {
    fs.closeSync(fs.openSync(path, fs.constants.O_RDONLY | exclusiveFlag));
    return false;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EBUSY') return true;
    throw error;
  }
}

function rendezvousIn(content: Buffer): Rendezvous {
  const field = (number: number): Buffer => content.subarray(number * fieldBytes, (number + 1) * fieldBytes);
  return {
    pipe: `\\\\.\\pipe\\flotilla-${field(0).toString('hex')}`,
    callerSecret: field(1),
    listenerSecret: field(2),
  };
}

/** Leaves the socket paused, with any later bytes unread. Does not call back if the socket ends first. */
function readSecret(socket: Socket, secret: Buffer, onRead: (isProved: boolean) => void): void {
  const read = (): void => {
    const bytes = socket.read(fieldBytes) as Buffer | null;
    if (bytes === null) return;
    socket.off('readable', read).pause();
    onRead(bytes.length === fieldBytes && timingSafeEqual(bytes, secret));
  };
  socket.on('readable', read);
}

function failure(code: 'ECONNREFUSED' | 'ECONNRESET', path: string): NodeJS.ErrnoException {
  return Object.assign(new Error(`connect ${code} ${path}`), { code, syscall: 'connect' });
}

/** The caller's end, with as much of `net.Socket` as HTTP needs. It connects when the listener has proved itself. */
class PipeConnection extends Duplex {
  connecting = true;
  readonly #socket: Socket | undefined;

  constructor(path: string) {
    super({ allowHalfOpen: false });
    try {
      this.#socket = this.#connect(path);
    } catch (error) {
      this.destroy(error as Error);
    }
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: (error?: Error | null) => void): void {
    this.#onceConnected(() => this.#socket?.write(chunk, done));
  }

  override _final(done: () => void): void {
    this.#onceConnected(() => this.#socket?.end(() => done()));
  }

  override _read(): void {
    if (!this.connecting) this.#socket?.resume();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#socket?.destroy();
    done(error);
  }

  ref(): this {
    this.#socket?.ref();
    return this;
  }

  unref(): this {
    this.#socket?.unref();
    return this;
  }

  /** These have no effect: a pipe neither delays data nor breaks silently. */
  setTimeout(): this {
    return this;
  }

  setKeepAlive(): this {
    return this;
  }

  setNoDelay(): this {
    return this;
  }

  #connect(path: string): Socket {
    const { pipe, callerSecret, listenerSecret } = readRendezvous(path);
    const socket = connect({ path: pipe, allowHalfOpen: true });
    socket.on('error', (error: NodeJS.ErrnoException) =>
      this.destroy(this.connecting && error.code === 'EPIPE' ? failure('ECONNRESET', path) : error),
    );
    socket.on('end', () => {
      if (this.connecting) return void this.destroy(failure('ECONNRESET', path));
      this.push(null);
      // Emits 'end' even without a reader, as on an idle pooled connection.
      this.read(0);
    });
    socket.write(callerSecret);
    readSecret(socket, listenerSecret, (isProved) => {
      if (!isProved) return void this.destroy(failure('ECONNREFUSED', path));
      this.connecting = false;
      socket.on('data', (bytes: Buffer) => this.push(bytes) || socket.pause());
      // Node.js notes that the listener of 'readable' is gone only at the next tick, and cannot resume before.
      process.nextTick(() => socket.resume());
      this.emit('connect');
    });
    return socket;
  }

  #onceConnected(work: () => void): void {
    if (this.connecting) this.once('connect', work);
    else work();
  }
}
