// Frees large deleted files off the event loop.
//
// A file system frees a file's blocks in the call that drops its last name or descriptor, which
// takes about 0.1 ms per MiB. A large file therefore gets a second hard link, `<inode>.deleted`,
// before it is removed or replaced. A worker thread removes that link once the file is closed. The
// caller's own operation is unchanged, and so are its atomicity and durability.

import * as fs from "node:fs";

/** Size from which a file is freed in the background. */
const LARGE_BYTES = 8 * 1024 * 1024;
const NAME = /^\d+\.deleted$/;

export class Trash {
  readonly #root: string;
  /** Number of open descriptors of each inode. */
  readonly #openCounts = new Map<number, number>();
  /** Inodes in the trash that are still open. */
  readonly #waiting = new Set<number>();
  /** End of the queue of removals. They run one at a time, to leave threads for reads and syncs. */
  #queue: Promise<void> = Promise.resolve();

  constructor(root: string) {
    this.#root = root;
  }

  /** Records that the inode `ino` is open. Call the returned function once it is closed. */
  track(ino: number): () => void {
    this.#openCounts.set(ino, (this.#openCounts.get(ino) ?? 0) + 1);
    return () => {
      const count = this.#openCounts.get(ino)! - 1;
      if (count > 0) return void this.#openCounts.set(ino, count);
      this.#openCounts.delete(ino);
      if (this.#waiting.delete(ino)) this.#remove(formatName(ino));
    };
  }

  /** Keeps the blocks of the file at `path`, which the caller removes or replaces in this step. */
  adopt(path: string): void {
    try {
      const stat = fs.lstatSync(path, { throwIfNoEntry: false });
      if (stat === undefined || stat.size < LARGE_BYTES) return;
      Deno.linkSync(path, `${this.#root}/${formatName(stat.ino)}`);
      if (this.#openCounts.has(stat.ino)) this.#waiting.add(stat.ino);
      else this.#remove(formatName(stat.ino));
    } catch {
      // Without a link, such as on a full disk or another device, the caller's operation blocks.
    }
  }

  /** Removes those of the root's `names` that an earlier process left in the trash. */
  sweep(names: readonly string[]): void {
    for (const name of names) if (NAME.test(name)) this.#remove(name);
  }

  #remove(name: string): void {
    // After a failure, the next start tries again.
    this.#queue = this.#queue.then(() => Deno.remove(`${this.#root}/${name}`)).catch(() => {});
  }
}

function formatName(inode: number): string {
  return `${inode}.deleted`;
}
