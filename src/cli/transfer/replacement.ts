// Atomic replacement of a file that takes long to write. The new content goes to `FILE.partial`,
// which is renamed when it is complete, so a failed run leaves the previous file intact.

import fs from "node:fs";
import { BACKUP_READ_SIZE_BYTES } from "../../base/limits.ts";
import { choosePrivateMode } from "../../platform/private_files.ts";
import { outputTo } from "../io.ts";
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

function openIfWritable(path: string): Deno.FsFile | undefined {
  try {
    return Deno.openSync(path, { write: true, truncate: true });
  } catch (cause) {
    if (!(cause instanceof Deno.errors.PermissionDenied)) throw cause;
  }
}

/** The file that will replace another one. */
export class Replacement {
  /** Path at which the new content is written. */
  readonly path: string;
  /** Path of the previous file. Links are resolved, so that they lead to the new file as well. */
  readonly #replaced: string;
  readonly #info: Deno.FileInfo | undefined;

  constructor(replaced: string) {
    this.#info = statFile(replaced);
    this.#replaced = this.#info === undefined ? replaced : Deno.realPathSync(replaced);
    this.path = `${this.#replaced}.partial`;
  }

  get exists(): boolean {
    return statFile(this.path) !== undefined;
  }

  /** Opens the new file for writing, with the owner and mode of the previous file if it may. */
  open(): Deno.FsFile {
    // The file is private until it has its owner.
    const mode = this.#info?.mode ? 0o600 : choosePrivateMode(this.path);
    const file = Deno.openSync(this.path, { write: true, create: true, mode });
    // A resumed run must be able to open it again, even if the previous file is read-only.
    this.#adoptAccess(0o600);
    return file;
  }

  /** Gives the new file the group, owner and mode of the previous one, as far as it may. */
  #adoptAccess(addedMode = 0): { readonly hasOwner: boolean } {
    const { uid = null, gid = null, mode = null } = this.#info ?? {};
    if (uid === null || gid === null || mode === null) return { hasOwner: true };
    // Whoever can write to the directory must not gain another file through a link.
    const file = fs.openSync(this.path, fs.constants.O_WRONLY | fs.constants.O_NOFOLLOW);
    const attempt = (change: () => void) => {
      try {
        change();
      } catch {
        // The user lacks the right, or the file system has no owners.
      }
    };
    attempt(() => fs.fchownSync(file, fs.fstatSync(file).uid, gid));
    attempt(() => fs.fchmodSync(file, mode & 0o777 | addedMode));
    attempt(() => fs.fchownSync(file, uid, gid));
    const hasOwner = fs.fstatSync(file).uid === uid;
    fs.closeSync(file);
    return { hasOwner };
  }

  /** Replaces the previous file durably. The new file must have been synced. */
  commit(): void {
    const { hasOwner } = this.#adoptAccess();
    if (hasOwner || !this.#overwrite()) Deno.renameSync(this.path, this.#replaced);
    syncDirectoryOf(this.#replaced);
  }

  /**
   * Copies the new content into another user's file, and returns false if that is not writable.
   * The new file stays until the copy is durable.
   */
  #overwrite(): boolean {
    using source = Deno.openSync(this.path);
    using target = openIfWritable(this.#replaced);
    if (target === undefined) return false;
    const output = outputTo(target);
    const bytes = new Uint8Array(BACKUP_READ_SIZE_BYTES);
    for (let count; (count = source.readSync(bytes)) !== null;) {
      output.write(bytes.subarray(0, count));
    }
    target.syncSync();
    Deno.removeSync(this.path);
    return true;
  }
}
