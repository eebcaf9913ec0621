/**
 * What a replica has given to the log's disk, until its core has heard that it is durable.
 *
 * Mostly one is under way at a time, and a follower's answer to its leader waits for nothing else. Then the answer leaves as soon as the disk is done, and the core hears
 * of it when the replica has its next turn: a turn for that alone would be one more look at the whole group, and with many groups that is cold memory. So is the write
 * itself by then: all that is kept of it is its number.
 */
import { assert } from '../../base/assert.ts';
import { appended, emptyList } from '../../base/lists.ts';
import type { Completion, Message, Persist } from '../../raft/types.ts';
import type { NodeId, PartitionId } from '../../ports/ids.ts';

export class LogWrites {
  /** `Persist.sequence` of the newest that has come so far: #taken <= #durable <= #begun. */
  #begun = 0;
  #durable = 0;
  #taken = 0;
  /** Those that are durable and not taken, if messages wait for them which only the core may release; oldest first. */
  #unanswered: Completion[] = emptyList();

  /** Returns the answer that may go ahead of the core, if `isNewest` when it is durable. */
  begin(persist: Persist): Message | undefined {
    const isAlone = this.#taken === this.#begun;
    this.#begun = persist.sequence;
    return isAlone ? answerAhead(persist) : undefined;
  }

  /**
   * Safety: once a new term has begun, or the log was cut back, the core releases no answer to what was written before, and so none may leave by itself. Either has to be
   * written, too, and that begins in the very turn in which it happens. So the answer to the newest write is one that the core would release at this moment.
   */
  isNewest({ sequence }: Completion): boolean {
    return sequence === this.#begun;
  }

  /** `isAnswered`: its answer has gone ahead. */
  durable(write: Completion, isAnswered: boolean): void {
    assert(write.sequence === this.#durable + 1, 'log writes become durable in their order');
    this.#durable = write.sequence;
    if (!isAnswered && write.messagesAfterPersist.length > 0) this.#unanswered = appended(this.#unanswered, write);
  }

  /** Some are durable, of which the core has not heard. */
  get hasDurable(): boolean {
    return this.#taken < this.#durable;
  }

  /** The oldest of these, for the core. */
  takeDurable(): Completion {
    assert(this.hasDurable, 'only what is durable is taken');
    const sequence = ++this.#taken;
    const oldest = this.#unanswered[0];
    if (oldest?.sequence !== sequence) return { sequence, messagesAfterPersist: emptyList() };
    if (this.#unanswered.length > 1) this.#unanswered.shift();
    else this.#unanswered = emptyList();
    return oldest;
  }
}

/** One that goes ahead of the core. */
export interface Answer {
  /** Nothing may be said any more in the name of a replica that was stopped. */
  readonly from: { readonly isStopped: boolean; readonly partition: PartitionId };
  readonly to: NodeId;
  readonly message: Message;
}

/** What may be said before the core hears that `persist` is durable: that a follower has these entries. Votes, and whatever comes with a snapshot, have consequences here. */
function answerAhead({ hardState, install, messagesAfterPersist }: Persist): Message | undefined {
  if (messagesAfterPersist.length !== 1 || hardState !== undefined || install !== undefined) return undefined;
  const message = messagesAfterPersist[0];
  return message?.type === 'AppendEntriesResponse' ? message : undefined;
}
