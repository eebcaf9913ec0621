/**
 * The wire format of Raft messages. It has its own codec because they are nearly all of the traffic. A Raft frame's
 * payload is a sequence of messages, with entry bodies unchanged. docs/internals/peer-protocol.md has the layouts.
 */
import { assert, unreachable } from '../../base/assert.ts';
import { writeU32, writeU64 } from '../../base/bytes.ts';
import { appended, emptyList } from '../../base/lists.ts';
import { EntryKind } from '../../core/raft/types.ts';
import type { AppendEntriesRequest, Entry, LogIndex, Message, ReplicaId, Term } from '../../core/raft/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { PeerMessage } from '../../core/ports/transport.ts';
import { WireError, type WireReader } from './wire.ts';

/** These numbers are sent, so they must never change. */
const MessageType = {
  PreVoteRequest: 1,
  PreVoteResponse: 2,
  VoteRequest: 3,
  VoteResponse: 4,
  AppendEntriesRequest: 5,
  AppendEntriesResponse: 6,
  Heartbeat: 7,
  HeartbeatResponse: 8,
  TimeoutNow: 9,
  ReplicaRemoved: 10,
  TermStampRequest: 11,
  TermStampResponse: 12,
} as const satisfies Record<PeerMessage['type'], number>;

/** Every message begins with its type and partition. */
const addressBytes = 1 + 4;
/** A group's message continues with from, to and term. */
const envelopeBytes = addressBytes + 4 + 4 + 8;
/** Term, kind and length precede each body. The index follows from the message's `prevLogIndex`. */
const entryHeaderBytes = 8 + 1 + 4;
const indexMax = Number.MAX_SAFE_INTEGER;

/** `partition` is ignored for node-level messages. */
export interface RaftEnvelope {
  readonly partition: PartitionId;
  readonly message: PeerMessage;
}

/** The exact bytes that `encodeMessage` will write. */
export function messageBytes(message: PeerMessage): number {
  switch (message.type) {
    case 'PreVoteRequest':
      return envelopeBytes + 16;
    case 'VoteRequest':
      return envelopeBytes + 17;
    case 'PreVoteResponse':
      return envelopeBytes + 1;
    case 'VoteResponse':
      return envelopeBytes + 17;
    case 'AppendEntriesRequest': {
      let bytes = envelopeBytes + 28 + message.entries.length * entryHeaderBytes;
      for (const entry of message.entries) bytes += entry.body.length;
      return bytes;
    }
    case 'AppendEntriesResponse':
      return envelopeBytes + 25;
    case 'Heartbeat':
      return envelopeBytes + 41;
    case 'HeartbeatResponse':
      return envelopeBytes + 24;
    case 'TimeoutNow':
    case 'ReplicaRemoved':
      return envelopeBytes;
    case 'TermStampRequest':
      return addressBytes + 16;
    case 'TermStampResponse':
      return addressBytes + 24;
    default:
      return unreachable(message);
  }
}

/**
 * Writes one message at `at` and returns its end. `page` must have `messageBytes(message)` bytes free there.
 *
 * Each case destructures its own message, because a read that sees all message shapes needs a slow lookup in V8.
 */
export function encodeMessage(page: Buffer, at: number, { partition, message }: RaftEnvelope): number {
  writeU32(page, partition, at + 1);
  switch (message.type) {
    case 'AppendEntriesRequest':
      return encodeAppendEntries(page, at, message);
    case 'AppendEntriesResponse': {
      const { type, from, to, term, success, index, hintIndex, hintTerm } = message;
      at = writeEnvelope(page, at, { type, from, to, term });
      page[at] = success ? 1 : 0;
      writeU64(page, index, at + 1);
      writeU64(page, hintIndex, at + 9);
      writeU64(page, hintTerm, at + 17);
      return at + 25;
    }
    case 'Heartbeat': {
      const { type, from, to, term, leaderCommit, readRound, logTime, freshIndex, freshTime, quiesce } = message;
      assert(Number.isSafeInteger(logTime), 'log time is a whole number of milliseconds');
      at = writeEnvelope(page, at, { type, from, to, term });
      writeU64(page, leaderCommit, at);
      writeU64(page, readRound, at + 8);
      writeU64(page, logTime, at + 16);
      writeU64(page, freshIndex, at + 24);
      writeU64(page, freshTime, at + 32);
      return page.writeUInt8(quiesce ? 1 : 0, at + 40);
    }
    case 'HeartbeatResponse': {
      const { type, from, to, term, readRound, logTime, termStamp } = message;
      at = writeEnvelope(page, at, { type, from, to, term });
      writeU64(page, readRound, at);
      writeU64(page, logTime, at + 8);
      writeU64(page, termStamp, at + 16);
      return at + 24;
    }
    case 'PreVoteRequest':
    case 'VoteRequest':
      at = writeEnvelope(page, at, message);
      writeU64(page, message.lastLogIndex, at);
      writeU64(page, message.lastLogTerm, at + 8);
      if (message.type === 'PreVoteRequest') return at + 16;
      return page.writeUInt8(message.transfer ? 1 : 0, at + 16);
    case 'PreVoteResponse':
      return page.writeUInt8(message.granted ? 1 : 0, writeEnvelope(page, at, message));
    case 'VoteResponse':
      at = writeEnvelope(page, at, message);
      writeU64(page, message.timeTerm, at + 1);
      writeU64(page, message.logTime, at + 9);
      page.writeUInt8(message.granted ? 1 : 0, at);
      return at + 17;
    case 'TimeoutNow':
    case 'ReplicaRemoved':
      return writeEnvelope(page, at, message);
    case 'TermStampRequest':
    case 'TermStampResponse':
      page[at] = MessageType[message.type];
      writeU64(page, message.startCount, at + addressBytes);
      writeU64(page, message.round, at + addressBytes + 8);
      if (message.type === 'TermStampRequest') return at + addressBytes + 16;
      writeU64(page, message.termStamp, at + addressBytes + 16);
      return at + addressBytes + 24;
    default:
      return unreachable(message);
  }
}

/** Writes the envelope except for the partition. Returns the offset of the message's own fields. */
function writeEnvelope(
  page: Buffer,
  at: number,
  { type, from, to, term }: Pick<Message, 'type' | 'from' | 'to' | 'term'>,
): number {
  page[at] = MessageType[type];
  writeU32(page, from, at + 5);
  writeU32(page, to, at + 9);
  writeU64(page, term, at + 13);
  return at + envelopeBytes;
}

function encodeAppendEntries(page: Buffer, at: number, message: AppendEntriesRequest): number {
  const { type, from, to, term, prevLogIndex, prevLogTerm, leaderCommit, entries } = message;
  at = writeEnvelope(page, at, { type, from, to, term });
  writeU64(page, prevLogIndex, at);
  writeU64(page, prevLogTerm, at + 8);
  writeU64(page, leaderCommit, at + 16);
  writeU32(page, entries.length, at + 24);
  at += 28;
  let next: number = prevLogIndex;
  for (const { index, term: entryTerm, kind, body } of entries) {
    // The receiver derives the indexes from prevLogIndex, so a gap would store an entry at the wrong index.
    assert(index === ++next, 'entries are consecutive from prevLogIndex + 1');
    writeU64(page, entryTerm, at);
    page[at + 8] = kind;
    writeU32(page, body.length, at + 9);
    at += entryHeaderBytes;
    page.set(body, at);
    at += body.length;
  }
  return at;
}

/** Decodes all messages of a Raft frame, or throws a WireError. The result does not refer to the frame's memory. */
export function decodeMessages(reader: WireReader): readonly RaftEnvelope[] {
  const envelopes: RaftEnvelope[] = [];
  while (reader.remaining() > 0) envelopes.push(decodeMessage(reader));
  return envelopes;
}

function decodeMessage(reader: WireReader): RaftEnvelope {
  const type = reader.u8();
  const partition = reader.u32() as PartitionId;
  if (type === MessageType.TermStampRequest || type === MessageType.TermStampResponse) {
    const fields = { startCount: reader.u64(), round: reader.u64() };
    if (type === MessageType.TermStampRequest) return { partition, message: { type: 'TermStampRequest', ...fields } };
    return { partition, message: { type: 'TermStampResponse', ...fields, termStamp: reader.u64() } };
  }
  const from = replicaId(reader);
  const to = replicaId(reader);
  const term = reader.u64() as Term;
  return { partition, message: decodeContent(reader, type, { from, to, term }) };
}

function decodeContent(
  reader: WireReader,
  type: number,
  { from, to, term }: { from: ReplicaId; to: ReplicaId; term: Term },
): Message {
  switch (type) {
    case MessageType.PreVoteRequest: {
      const { lastLogIndex, lastLogTerm } = lastLog(reader);
      return { type: 'PreVoteRequest', from, to, term, lastLogIndex, lastLogTerm };
    }
    case MessageType.PreVoteResponse:
      return { type: 'PreVoteResponse', from, to, term, granted: reader.boolean() };
    case MessageType.VoteRequest: {
      const { lastLogIndex, lastLogTerm } = lastLog(reader);
      return { type: 'VoteRequest', from, to, term, lastLogIndex, lastLogTerm, transfer: reader.boolean() };
    }
    case MessageType.VoteResponse: {
      const granted = reader.boolean();
      const timeTerm = reader.u64() as Term;
      return { type: 'VoteResponse', from, to, term, granted, timeTerm, logTime: reader.u64() };
    }
    case MessageType.AppendEntriesRequest: {
      const prevLogIndex = logIndex(reader);
      const prevLogTerm = reader.u64() as Term;
      const leaderCommit = logIndex(reader);
      const entries = decodeEntries(reader, { prevLogIndex, prevLogTerm, term });
      return { type: 'AppendEntriesRequest', from, to, term, prevLogIndex, prevLogTerm, entries, leaderCommit };
    }
    case MessageType.AppendEntriesResponse: {
      const success = reader.boolean();
      const index = logIndex(reader);
      const hintIndex = logIndex(reader);
      const hintTerm = reader.u64() as Term;
      return { type: 'AppendEntriesResponse', from, to, term, success, index, hintIndex, hintTerm };
    }
    case MessageType.Heartbeat: {
      const leaderCommit = logIndex(reader);
      const readRound = reader.u64();
      const logTime = reader.u64();
      const freshIndex = logIndex(reader);
      const freshTime = reader.u64();
      const quiesce = reader.boolean();
      return { type: 'Heartbeat', from, to, term, leaderCommit, readRound, logTime, freshIndex, freshTime, quiesce };
    }
    case MessageType.HeartbeatResponse: {
      const readRound = reader.u64();
      const logTime = reader.u64();
      return { type: 'HeartbeatResponse', from, to, term, readRound, logTime, termStamp: reader.u64() };
    }
    case MessageType.TimeoutNow:
      return { type: 'TimeoutNow', from, to, term };
    case MessageType.ReplicaRemoved:
      return { type: 'ReplicaRemoved', from, to, term };
    default:
      throw new WireError(`message type ${type} does not exist`);
  }
}

/**
 * Bodies are copied out of the frame, because Raft's cache is bounded by their size. As a view, a 300-byte entry of a
 * quiet group could pin a frame of 64 KiB or more. A small copy pins at most an 8 KiB pool page, mostly shared with
 * entries of similar lifetime. A separate allocation for each was 1% of the cost of a put with many groups.
 */
function decodeEntries(
  reader: WireReader,
  { prevLogIndex, prevLogTerm, term }: { prevLogIndex: LogIndex; prevLogTerm: Term; term: Term },
): readonly Entry[] {
  const count = reader.u32();
  if (count * entryHeaderBytes > reader.remaining()) throw new WireError(`${count} entries do not fit in the frame`);
  if (count > indexMax - prevLogIndex) throw new WireError('an entry index exceeds 2^53 - 1');
  if (count === 0) return [];
  let entries: Entry[] = emptyList();
  let termBefore = prevLogTerm;
  for (let i = 0; i < count; i++) {
    const entryTerm = reader.u64() as Term;
    // Terms never decrease along a log, and never exceed the leader's term (paper 5.1, 5.3).
    if (entryTerm === 0 || entryTerm < termBefore || entryTerm > term)
      throw new WireError(`invalid entry term ${entryTerm}`);
    const kind = entryKind(reader);
    const body = reader.copy(reader.u32());
    if (kind === EntryKind.noop && body.length > 0) throw new WireError('a no-op has a body');
    entries = appended(entries, { index: (prevLogIndex + 1 + i) as LogIndex, term: entryTerm, kind, body });
    termBefore = entryTerm;
  }
  return entries;
}

function lastLog(reader: WireReader): { lastLogIndex: LogIndex; lastLogTerm: Term } {
  const lastLogIndex = logIndex(reader);
  return { lastLogIndex, lastLogTerm: reader.u64() as Term };
}

function logIndex(reader: WireReader): LogIndex {
  return reader.u64() as LogIndex;
}

function replicaId(reader: WireReader): ReplicaId {
  const id = reader.u32();
  if (id === 0) throw new WireError('replica id 0 is invalid');
  return id as ReplicaId;
}

function entryKind(reader: WireReader): EntryKind {
  const kind = reader.u8();
  if (kind > EntryKind.configuration) throw new WireError(`entry kind ${kind} does not exist`);
  return kind as EntryKind;
}
