// Runs passes over backups for `kv history`, with a progress line, and names each damage once.

import { type Block, BLOCK_HEADER_SIZE_BYTES } from "../../backup/mod.ts";
import type { Context } from "../context.ts";
import { EXIT, Exit } from "../exit.ts";
import { Progress } from "../progress.ts";
import type { Backup, Damage } from "./source.ts";
import type { VersionReader } from "./version_reader.ts";

export class Scan implements Disposable {
  /** The descriptions of the damage that has been met. */
  readonly problems = new Set<string>();
  readonly #context: Context;
  readonly #progress: Progress;
  #readBytes = 0;

  /** `backups` lists the backups that will probably be read. */
  constructor(context: Context, backups: readonly Backup[]) {
    this.#context = context;
    const totalBytes = backups.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    this.#progress = new Progress(context.io.err, "reading", totalBytes, "MB");
  }

  /** Yields a backup's blocks. Throws `Exit` if the user interrupts. */
  async *read(backup: Backup): AsyncGenerator<Block | Damage, void> {
    const context = this.#context;
    try {
      for await (const block of backup.read()) {
        if (context.interrupted.aborted) break;
        if (!("problem" in block)) {
          this.#readBytes += BLOCK_HEADER_SIZE_BYTES + block.payload.length;
          this.#progress.update(this.#readBytes / 1e6, this.#readBytes);
        } else if (!this.problems.has(block.problem)) {
          this.problems.add(block.problem);
          this.clear();
          context.note(`kv: ${block.problem}`);
        }
        yield block;
      }
    } catch (error) {
      if (!context.interrupted.aborted) throw error;
    }
    if (context.interrupted.aborted) throw new Exit(EXIT.error, "interrupted");
  }

  /**
   * Passes the blocks of backups to a reader, unless standard output is closed meanwhile. Returns
   * whether one of them is intact and still being written.
   */
  async feed(reader: VersionReader, backups: readonly Backup[]): Promise<boolean> {
    let isLive = false;
    for (const backup of backups) {
      let isWhole = true;
      for await (const block of this.read(backup)) {
        if (!("problem" in block)) reader.take(block, backup.restores);
        else {
          isWhole = false;
          reader.skipDamage();
        }
        if (this.#context.io.out.isClosed) return false;
      }
      if (isWhole && backup.endMs !== undefined) reader.extendTo(backup.endMs);
      isLive ||= isWhole && backup.isLive;
    }
    reader.finish();
    return isLive;
  }

  /** Erases the progress line so that other output can be printed. */
  clear(): void {
    this.#progress.clear();
  }

  [Symbol.dispose](): void {
    this.clear();
  }
}
