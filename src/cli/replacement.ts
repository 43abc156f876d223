// Atomic replacement of a file that takes long to write. The new content goes to `FILE.partial`,
// which is renamed when it is complete, so a failed run leaves the previous file intact.

import { syncDirectoryOf } from "./resume_file.ts";

/** Returns a file's metadata, or undefined if it does not exist. */
export function statFile(path: string): Deno.FileInfo | undefined {
  try {
    return Deno.statSync(path);
  } catch (cause) {
    if (cause instanceof Deno.errors.NotFound) return undefined;
    throw cause;
  }
}

/** The file that will replace another one. */
export class Replacement {
  /** Path at which the new content is written. */
  readonly path: string;
  /** Path of the previous file. Links are resolved, so that they lead to the new file as well. */
  readonly #replaced: string;
  readonly #mode: number | undefined;

  constructor(replaced: string) {
    const info = statFile(replaced);
    this.#replaced = info === undefined ? replaced : Deno.realPathSync(replaced);
    this.#mode = info?.mode ? info.mode & 0o777 : undefined;
    this.path = `${this.#replaced}.partial`;
  }

  get exists(): boolean {
    return statFile(this.path) !== undefined;
  }

  /** Opens the new file for writing. It is no more widely readable than the previous file. */
  open(): Deno.FsFile {
    return Deno.openSync(this.path, { write: true, create: true, mode: this.#mode });
  }

  /** Replaces the previous file durably. The new file must have been synced. */
  commit(): void {
    Deno.renameSync(this.path, this.#replaced);
    syncDirectoryOf(this.#replaced);
  }
}
