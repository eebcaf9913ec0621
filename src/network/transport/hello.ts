/** The handshake's frames: the hello, which names the sender, the receiver and the cluster, and the refusal. */
import { assert } from '../../base/assert.ts';
import { writeU64 } from '../../base/bytes.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Hello, PeerLane } from '../../core/ports/transport.ts';
import { WireError, type WireReader } from './wire.ts';

/** "FLOT". It follows the first frame's header in every protocol version. */
const magic = 0x46_4c_4f_54;
/** Determines the layout of everything that follows, so both ends must have the same one. */
const protocolVersion = 4;

/** These numbers are sent, so they must never change. */
const laneNumbers = { main: 1, bulk: 2 } as const satisfies Record<PeerLane, number>;
const idBytes = 16;
const nodeIdPattern = /^[A-Za-z0-9._-]{1,64}$/;
const hexPattern = /^[0-9a-f]{32}$/;
const noCluster = '0'.repeat(2 * idBytes);
const reasonBytesMax = 512;
/** The bits of the extension's first byte. A node of 0.9 refuses a hello without the first one. */
const since08Bit = 0x80;
const probeBit = 0x40;
const since010Bit = 0x20;
const extensionBytes = 1;

export function helloBytes(hello: Hello): number {
  return 4 + 2 + 2 + 1 + idBytes + 1 + hello.nodeId.length + 1 + hello.to.length + 8 + idBytes + 2 + extensionBytes;
}

/** Writes the payload at `at`; returns its end. */
export function encodeHello(page: Buffer, at: number, hello: Hello): number {
  assert(nodeIdPattern.test(hello.nodeId) && nodeIdPattern.test(hello.to), 'a hello carries valid node ids');
  assert(
    hexPattern.test(hello.clusterId ?? noCluster) && hexPattern.test(hello.nonce),
    'ids are 32 lower-case hex digits',
  );
  assert(hello.clusterId !== noCluster, 'the cluster id of zeros means "not formed"');
  at = page.writeUInt32BE(magic, at);
  at = page.writeUInt16BE(protocolVersion, at);
  at = page.writeUInt16BE(hello.featureLevel, at);
  at = page.writeUInt8(laneNumbers[hello.lane], at);
  at += page.write(hello.clusterId ?? noCluster, at, 'hex');
  at = page.writeUInt8(hello.nodeId.length, at);
  at += page.write(hello.nodeId, at, 'latin1');
  at = page.writeUInt8(hello.to.length, at);
  at += page.write(hello.to, at, 'latin1');
  writeU64(page, hello.startCount, at);
  at += 8;
  at += page.write(hello.nonce, at, 'hex');
  at = page.writeUInt16BE(extensionBytes, at);
  return page.writeUInt8(since08Bit | (hello.isProbe ? probeBit : 0) | (hello.mayBeTooOld ? 0 : since010Bit), at);
}

/** Throws a WireError. Ignores the bits and bytes of the extension that it does not know. */
export function decodeHello(reader: WireReader): Hello {
  if (reader.u32() !== magic) throw new WireError('not a Flotilla node: the magic number is missing');
  const version = reader.u16();
  if (version !== protocolVersion) {
    throw new WireError(`speaks protocol version ${version}, this node speaks ${protocolVersion}`);
  }
  const featureLevel = reader.u16();
  if (featureLevel === 0) throw new WireError('feature level 0 does not exist');
  const lane = decodeLane(reader);
  const clusterId = reader.view(idBytes).toString('hex');
  const nodeId = decodeNodeId(reader);
  const to = decodeNodeId(reader);
  const startCount = reader.u64();
  const nonce = reader.view(idBytes).toString('hex');
  const [flags = 0] = reader.view(reader.u16());
  reader.end();
  return {
    lane,
    featureLevel,
    clusterId: clusterId === noCluster ? undefined : clusterId,
    nodeId,
    to,
    startCount,
    nonce,
    ...((flags & since010Bit) === 0 && { mayBeTooOld: true }),
    ...((flags & probeBit) !== 0 && { isProbe: true }),
  };
}

function decodeLane(reader: WireReader): PeerLane {
  const number = reader.u8();
  if (number === laneNumbers.main) return 'main';
  if (number === laneNumbers.bulk) return 'bulk';
  throw new WireError(`lane ${number} does not exist`);
}

function decodeNodeId(reader: WireReader): NodeId {
  const text = reader.view(reader.u8()).toString('latin1');
  if (!nodeIdPattern.test(text)) throw new WireError('a node id is not 1 to 64 of [A-Za-z0-9._-]');
  return text as NodeId;
}

/** Encodes a reason as UTF-8, truncated to `reasonBytesMax`. */
export function reasonToBytes(reason: string): Buffer {
  return Buffer.from(reason).subarray(0, reasonBytesMax);
}
