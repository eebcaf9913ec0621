/** Seeded bugs in the replica and its state machine. */
import type { Mutant } from './patch.ts';

export const replicaMutants = {
  'stamp-outlives-term': {
    description:
      "A node's term stamp does not change when one of its replicas enters a new term, so it confirms reads for a " +
      'deposed leader.',
    edits: [
      {
        file: 'replica/replica',
        find: 'this.#term = this.#raft.term; this.#options.stamps?.termEntered();',
        replace: 'this.#term = this.#raft.term;',
      },
    ],
  },
  'dedup-by-node': {
    description: 'Idempotency records are local to the leader, so a retry through the next leader is applied twice.',
    edits: [
      {
        file: 'replica/replica',
        imports: { commandHeaderBytes: 'kv/command' },
        find: 'stampCommand(body, stamp);',
        replace: `
          $&
          // Overwrites the first byte of the idempotency key with the leader's id.
          if (body[1] === 1) body[commandHeaderBytes + 1] = this.replicaId & 0xff;`,
      },
    ],
  },
  'ttl-reset-at-leader-change': {
    description:
      'A new leader resumes from the log time of the last applied entry, so every TTL is extended by the time ' +
      'elapsed since.',
    edits: [
      {
        file: 'replica/replica',
        find: "if (leadership.role === 'leader') this.#logClock.lead(",
        replace: `
          if (leadership.role === 'leader') {
            this.#logClock = new LogClock(this.#options.clock, timeOf(this.#machineState));
          }
          $&`,
      },
    ],
  },
  'expiry-by-local-clock': {
    description: "Log time is the leader's wall clock.",
    edits: [
      {
        file: 'replica/expiry/log-clock',
        find: 'if (this.#logTime === 0) this.#take(',
        replace: 'return Math.floor(this.#clock.wallMs()); $&',
      },
    ],
  },
  'late-expiry-deletes-renewed': {
    description: 'An expiry sweep deletes the keys it lists even if they have been rewritten since.',
    edits: [{ file: 'kv/commands/sweep', find: 'entry.expire(key, version)', replace: '(entry.delete(key), $&)' }],
  },
  'condition-before-log': {
    description: 'A condition is checked when the leader receives the command instead of when it is applied.',
    edits: [
      {
        file: 'replica/replica',
        imports: { conditionsHold: 'kv/conditions' },
        find: 'const waiting = this.#named.admit(',
        replace: `
          const { command } = decodeCommand(body);
          const current = command.type === 'put' ? this.#state.header(command.key) : undefined;
          if (command.type === 'put' && !conditionsHold(command.conditions, current)) {
            const result = { type: 'condition_failed', current };
            const { term } = this.#leadership;
            return answer({ type: 'result', term, result, replayed: false, logTime: this.#logClock.now() });
          }
          $&`,
      },
      {
        file: 'kv/machine',
        imports: { unconditional: 'kv/types' },
        find: 'anyCommand.apply(effects, command)',
        replace:
          "anyCommand.apply(effects, command.type === 'put' ? { ...command, conditions: unconditional } : command)",
      },
    ],
  },
} satisfies Record<string, Mutant>;
