/** Runs the controller's steps that wait for other nodes, so that an unresponsive node slows no other work. */
export class BackgroundSteps<Key> {
  readonly #running = new Set<Key>();

  /** Does nothing while the previous step for `key` is running. Resolves when the step that it started has ended. */
  async run(key: Key, step: () => Promise<void>): Promise<void> {
    if (this.#running.has(key)) return;
    this.#running.add(key);
    try {
      await step();
    } finally {
      this.#running.delete(key);
    }
  }
}
