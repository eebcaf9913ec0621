/**
 * Checks that the cluster still accepts the token in `auth.joinTokenFile`.
 *
 * A member never sends that token, so nothing fails when it is rotated or revoked and the file stays as it was. The
 * failures come later, at the worst time: the node cannot rejoin after losing its data, and a supervisor that uses the
 * file for `prepare-stop` is refused. On Kubernetes, a deleted pod then keeps waiting.
 */
import { readFile, stat } from 'node:fs/promises';
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import { decodeText } from '../../base/text-encoding.ts';
import { tokenHash } from '../../api/tokens.ts';
import type { JoinTokenState } from '../../cluster/admin/node-stats.ts';
import type { PolicyCache } from '../../cluster/auth/policy-cache.ts';
import { isExpired, secretsOf, type Policy } from '../../cluster/map/policy.ts';

export interface JoinTokenCheckPorts {
  readonly file: string | undefined;
  readonly policy: Pick<PolicyCache, 'required' | 'current'>;
  readonly clock: Pick<Clock, 'after' | 'wallMs'>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
}

/** A pipe can be read only once, and joining needs that read. */
type Contents = { readonly type: 'secret'; readonly hash: string } | { readonly type: 'unreadable' | 'pipe' };

const intervalMs = 2000;
const fileBytesMax = 65_536;

const problems: Readonly<Record<Exclude<JoinTokenState, 'valid'>, string>> = {
  replaced: 'auth.joinTokenFile holds a secret that was rotated, and works only until the overlap ends',
  refused: 'the cluster refuses the token in auth.joinTokenFile',
  unreadable: 'auth.joinTokenFile cannot be read',
};
const advice = 'Put a current join token there: this node needs it to rejoin, and on Kubernetes to stop';

export class JoinTokenCheck {
  readonly #ports: JoinTokenCheckPorts;
  #contents: Contents | undefined;
  #logged: JoinTokenState = 'valid';
  #isStopped = false;
  #cancel: () => void = () => undefined;

  constructor(ports: JoinTokenCheckPorts) {
    this.#ports = ports;
  }

  start(): void {
    if (this.#ports.file !== undefined) void this.#check(this.#ports.file);
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel();
  }

  /** Undefined if the node has no such file, requires no tokens, or cannot confirm them. */
  state(): JoinTokenState | undefined {
    const { policy, clock } = this.#ports;
    const current = policy.required ? policy.current() : undefined;
    const contents = this.#contents;
    if (current === undefined || contents === undefined || contents.type === 'pipe') return undefined;
    return contents.type === 'secret' ? stateOf(contents.hash, current, clock.wallMs()) : 'unreadable';
  }

  async #check(file: string): Promise<void> {
    const { clock, logger } = this.#ports;
    this.#contents = await readContents(file).catch(() => ({ type: 'unreadable' }) as const);
    if (this.#isStopped) return;
    this.#cancel = clock.after(intervalMs, () => void this.#check(file));
    const state = this.state();
    if (state === undefined || state === this.#logged) return;
    this.#logged = state;
    if (state === 'valid') logger.info({ file }, 'the token in auth.joinTokenFile is valid again');
    else logger.warn({ file }, `${problems[state]}. ${advice}`);
  }
}

async function readContents(file: string): Promise<Contents> {
  const stats = await stat(file);
  if (stats.isDirectory() || stats.size > fileBytesMax) return { type: 'unreadable' };
  if (!stats.isFile()) return { type: 'pipe' };
  return { type: 'secret', hash: tokenHash(decodeText(await readFile(file)).trim()) };
}

function stateOf(hash: string, { tokens }: Policy, wallMs: number): JoinTokenState {
  const token = tokens.find((one) =>
    secretsOf(one).some((secret) => secret.hash === hash && !isExpired(secret, wallMs)),
  );
  if (token?.roles.some((role) => role === 'join' || role === 'admin') !== true) return 'refused';
  return token.hash === hash ? 'valid' : 'replaced';
}
