/**
 * Follows the Keyv instances that use one adapter, to learn their version and namespace.
 *
 * No call of Keyv says which instance made it, so an adapter serves one namespace. A Keyv with another is refused in its
 * constructor, because Keyv 5 hides the errors of later calls. The constructors show themselves by these steps:
 *
 * - Keyv 5 assigns `namespace`, and then reads `opts`.
 * - Keyv 6 reads `capabilities`, and listens for errors. It then assigns `namespace`, or reads it if it has none.
 */
import { invalidArgument, type FlotillaError } from '../../client/flotilla-error.ts';

/** `bridged` is a Keyv 6 whose adapter already had a namespace from the application. It adds its own to each key. */
type KeyvKind = 'keyv5' | 'keyv6' | 'bridged';

/** Methods throw a FlotillaError (`invalid_argument`), and the earlier instances then keep working. */
export class KeyvInstances {
  #kind: KeyvKind | undefined;
  #count = 0;
  #namespace: string | undefined;
  /** What the last assignment replaced, until it is known whether a new Keyv 5 has made it. */
  #replaced: { readonly namespace: string | undefined } | undefined;
  #keyv6Step: 'hasReadCapabilities' | 'isListening' | undefined;

  get isKeyv6(): boolean {
    return this.#kind === 'keyv6';
  }

  get namespace(): string | undefined {
    return this.#namespace;
  }

  onNamespaceRead(): void {
    this.#maybeAddKeyv6(undefined);
  }

  onNamespaceAssigned(namespace: string | undefined): void {
    if (this.#maybeAddKeyv6(namespace)) return;
    const isSame = namespace === this.#namespace;
    if (this.#count > 1 && !isSame) throw refusal('namespace');
    // A Keyv 5 that changes its namespace assigns it twice.
    const isRepeated = isSame && this.#count > 0 && this.#replaced !== undefined;
    this.#replaced = isRepeated ? undefined : { namespace: this.#namespace };
    this.#namespace = namespace;
  }

  onOptsRead(): void {
    const replaced = this.#replaced;
    this.#replaced = undefined;
    if (replaced === undefined) return;
    const assigned = this.#namespace;
    this.#namespace = replaced.namespace;
    this.#add('keyv5', assigned);
  }

  onCapabilitiesRead(): void {
    if (this.#kind === 'keyv5') throw refusal('version');
    if (this.#kind === undefined && this.#namespace !== undefined) this.#add('bridged', this.#namespace);
    this.#kind ??= 'keyv6';
    this.#replaced = undefined;
    if (this.isKeyv6) this.#keyv6Step = 'hasReadCapabilities';
  }

  onErrorListener(): void {
    if (this.#keyv6Step !== undefined) this.#keyv6Step = 'isListening';
  }

  #maybeAddKeyv6(namespace: string | undefined): boolean {
    const isConstructing = this.#keyv6Step === 'isListening';
    this.#keyv6Step = undefined;
    if (isConstructing) this.#add('keyv6', namespace);
    return isConstructing;
  }

  #add(kind: KeyvKind, namespace: string | undefined): void {
    if ((this.#kind ?? kind) !== kind) throw refusal('version');
    if (this.#count > 0 && namespace !== this.#namespace) throw refusal('namespace');
    this.#kind = kind;
    this.#count += 1;
    this.#namespace = namespace;
  }
}

function refusal(difference: 'namespace' | 'version'): FlotillaError {
  return invalidArgument(
    `A Keyv with another ${difference} uses this adapter, which could not tell their calls apart. Give each Keyv its ` +
      'own KeyvFlotilla. Those can share one store from connect or open.',
  );
}
