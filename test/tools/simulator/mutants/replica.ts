/** Seeded bugs in the replica and its state machine. */
import type { Mutant } from './patch.ts';

export const replicaMutants = {
  'stamp-outlives-term': {
    description:
      "A node's term stamp does not change when one of its replicas enters a new term, so it confirms reads for a " +
      'deposed leader.',
    edits: [
      {
        file: 'cluster/replica/message-stamps',
        find: 'termStamps?.termEntered();',
        replace: '',
      },
    ],
  },
  'dedup-by-node': {
    description: 'Idempotency records are local to the leader, so a retry through the next leader is applied twice.',
    edits: [
      {
        file: 'cluster/replica/write/proposals',
        imports: { commandHeaderBytes: 'core/kv/command' },
        find: 'stampCommand(body, stamp);',
        replace: `
          $&
          // Overwrites the first byte of the idempotency key with the leader's id.
          if (body[1] === 1) body[commandHeaderBytes + 1] = raft.status().replicaId & 0xff;`,
      },
    ],
  },
  'ttl-reset-at-leader-change': {
    description:
      'A new leader resumes from the log time of the last applied entry, so every TTL is extended by the time ' +
      'elapsed since.',
    edits: [
      {
        file: 'cluster/replica/expiry/log-clock',
        find: 'this.#enter(term, true);',
        replace: '$& this.#take(this.#appliedTime);',
      },
    ],
  },
  'expiry-by-local-clock': {
    description: "Log time is the leader's wall clock.",
    edits: [
      {
        file: 'cluster/replica/expiry/log-clock',
        find: 'if (this.#logTime === 0) this.#take(',
        replace: 'return Math.floor(this.#clock.wallMs()); $&',
      },
    ],
  },
  'late-expiry-deletes-renewed': {
    description: 'An expiry sweep deletes the keys it lists even if they have been rewritten since.',
    edits: [{ file: 'core/kv/commands/sweep', find: 'entry.expire(key, version)', replace: '(entry.delete(key), $&)' }],
  },
  'sweep-by-version': {
    description: 'An expiry sweep deletes a key whose version still matches, although a touch has renewed its TTL.',
    edits: [
      {
        file: 'core/kv/commands/sweep',
        find: 'const expired = expire.filter(',
        replace: `
          for (const { key, version } of expire) if (entry.header(key)?.revision === version.revision) entry.delete(key);
          $&`,
      },
    ],
  },
  'condition-before-log': {
    description: 'A condition is checked when the leader receives the command instead of when it is applied.',
    edits: [
      { file: 'cluster/replica/components', find: 'new Proposals({', replace: '$& reader,' },
      {
        file: 'cluster/replica/write/proposals',
        imports: { conditionsHold: 'core/kv/conditions' },
        find: 'const waiting = idempotency.admit(',
        replace: `
          const { command } = decodeCommand(body);
          const current = command.type === 'put' ? this.#options.reader.header(command.key) : undefined;
          if (command.type === 'put' && !conditionsHold(command.conditions, current)) {
            const result = { type: 'condition_failed', current };
            return answer(outcomes.done(result, this.#options.logClock.now()));
          }
          $&`,
      },
      {
        file: 'core/kv/machine',
        imports: { unconditional: 'core/kv/types' },
        find: '? anyCommand.apply(effects, command)',
        replace:
          "? anyCommand.apply(effects, command.type === 'put' ? { ...command, conditions: unconditional } : command)",
      },
    ],
  },
  'session-recreated': {
    description: "Removing a session's record does not raise the horizon, so a late retry is applied a second time.",
    edits: [{ file: 'core/kv/commands/sweep', find: 'if (isSessionName(name))', replace: 'if (false)' }],
  },
} satisfies Record<string, Mutant>;
