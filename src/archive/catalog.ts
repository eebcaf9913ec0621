/** The points of one cluster, and the files that each of them needs. It is derived from the names alone. */
import { parseName, type ArchiveFile } from './names.ts';

export class Catalog {
  /** Oldest first. Every file is a point in time. */
  readonly files: readonly ArchiveFile[];
  readonly #byId = new Map<string, ArchiveFile>();
  /** For each point that can be restored, the file before it on its route, and the base at the start. */
  readonly #steps = new Map<ArchiveFile, { readonly from: ArchiveFile | undefined; readonly root: ArchiveFile }>();

  /** `marker` counts as the file that it describes. Other names are ignored. */
  static of(names: readonly string[], marker: ArchiveFile | undefined): Catalog {
    const files = [...names.map(parseName), marker].filter((file) => file !== undefined);
    return new Catalog(files.sort((one, other) => one.order - other.order));
  }

  private constructor(files: readonly ArchiveFile[]) {
    this.files = files;
    for (const file of files) {
      const sources = [file.base, file.previous].map((id) => this.byId(id));
      const from = sources.find((source) => source !== undefined && this.#steps.has(source));
      const root = from && this.rootOf(from);
      if (file.kind === 'base') this.#steps.set(file, { from: undefined, root: file });
      else if (root !== undefined) this.#steps.set(file, { from, root });
      if (!this.#byId.has(file.id)) this.#byId.set(file.id, file);
    }
  }

  byId(id: string | undefined): ArchiveFile | undefined {
    return id === undefined ? undefined : this.#byId.get(id);
  }

  has(name: string): boolean {
    return this.byId(parseName(name)?.id)?.name === name;
  }

  /** The base from which the point is restored. Undefined if a file that it needs is absent. */
  rootOf(point: ArchiveFile): ArchiveFile | undefined {
    return this.#steps.get(point)?.root;
  }

  /** A base and the increments from it to the point. Empty if a file that it needs is absent. */
  routeTo(point: ArchiveFile): readonly ArchiveFile[] {
    const route: ArchiveFile[] = [];
    let file = this.#steps.has(point) ? point : undefined;
    for (; file !== undefined; file = this.#steps.get(file)?.from) route.push(file);
    return route.reverse();
  }

  /** A point that needed one of these files may still have a route from an older base. */
  without(names: ReadonlySet<string>): Catalog {
    return new Catalog(this.files.filter(({ name }) => !names.has(name)));
  }
}
