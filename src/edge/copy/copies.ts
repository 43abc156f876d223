// The copies of all of a proxy's prefixes: their files, their common memory limit, and their
// status.

import { bytesFromLatin1, hexFromBytes, prefixEnd } from "../../base/bytes.ts";
import type { EdgeProblem } from "../../base/edge_report.ts";
import type { KeyRange } from "../../http/key_range.ts";
import type { Key } from "../../store/types.ts";
import type { EdgeConfig, EdgePlatform } from "../config.ts";
import { Copy } from "./copy.ts";
import { attemptOnDisk, Journal } from "./journal.ts";

const FILE_NAME = /^[0-9a-f]{32}\.copy(?:\.new)?$/;
/** Time in which a waiting poll brings a caller's write, and so is not worth interrupting. */
const CATCH_UP_DELAY_MS = 50;

/** The state of one or more copies, as health checks, logs and metrics show it. */
export interface CopyStatus {
  /** Whether every prefix has a whole copy. */
  readonly ready: boolean;
  readonly following: boolean;
  /** Whether the copies are on disk, and the disk takes their changes. */
  readonly durable: boolean;
  /** Upper bound on the age of the oldest partition, or null if there is none. */
  readonly ageMs: number | null;
  readonly keys: number;
  readonly sizeBytes: number;
  /** Number of collections that are too large to copy. */
  readonly uncopied: number;
  readonly problem: EdgeProblem | undefined;
}

export function describeCopies(copies: readonly Copy[]): CopyStatus {
  const sum = (measure: (copy: Copy) => number | undefined) =>
    copies.reduce((total, copy) => total + (measure(copy) ?? 0), 0);
  const ready = copies.every(({ contents }) => contents !== undefined);
  const ageMs = Math.max(...copies.map(({ ageMs }) => ageMs));
  const uncopied = sum(({ contents }) => contents?.uncopied.size);
  return {
    ready,
    following: copies.every(({ isFollowing, problem }) => isFollowing && problem === undefined),
    durable: ready && copies.every(({ problem }) => problem !== "disk-full"),
    ageMs: ageMs === Infinity ? null : Math.ceil(ageMs),
    keys: sum(({ contents }) => contents?.records.size),
    sizeBytes: sum(({ contents }) => contents?.sizeBytes),
    uncopied,
    problem: copies.find(({ problem }) => problem !== undefined)?.problem ??
      (uncopied > 0 ? "incomplete" : undefined),
  };
}

/** Returns a prefix for a log line or a label. Bytes that are not UTF-8 are replaced. */
export function formatPrefix(prefix: Key): string {
  return new TextDecoder().decode(bytesFromLatin1(prefix));
}

export class Copies {
  /** The copies in key order. No prefix lies within another. */
  readonly all: readonly Copy[];
  readonly memoryMaxBytes: number;
  readonly #platform: EdgePlatform;
  /** The files of prefixes that are no longer configured. */
  #removedFiles: string[];

  /** Reads the stored copies. */
  constructor({ prefixes, memoryMaxBytes }: EdgeConfig, platform: EdgePlatform) {
    const { clock, digest, disk, log } = platform;
    this.#platform = platform;
    this.memoryMaxBytes = memoryMaxBytes;
    const nameFile = (prefix: Key) =>
      `${hexFromBytes(digest.sha256(bytesFromLatin1(prefix)).subarray(0, 16))}.copy`;
    const outermost = [...new Set(prefixes)].sort()
      .filter((prefix) => !prefixes.some((other) => other !== prefix && prefix.startsWith(other)));
    this.all = outermost.map((prefix) => {
      const journal = new Journal(disk, nameFile(prefix));
      return new Copy(prefix, journal, clock, log.with({ prefix: formatPrefix(prefix) }));
    });
    const used = outermost.map(nameFile);
    this.#removedFiles = disk.list("").filter((name) =>
      FILE_NAME.test(name) && !used.includes(name)
    );
    this.deleteRemoved();
  }

  /** Returns the copy that has `key`, and so every key that starts with it. */
  find(key: Key): Copy | undefined {
    return this.all.find(({ prefix }) => key.startsWith(prefix));
  }

  /** Returns the copy that has all of a range. */
  findRange({ start, end }: KeyRange): Copy | undefined {
    const copy = this.find(start);
    const limit = copy && prefixEnd(copy.prefix);
    return limit === undefined || end !== undefined && end <= limit ? copy : undefined;
  }

  /**
   * Polls the copies that overlap the prefixes in `names`, which a caller has just seen at home.
   * That caller now rejects an older copy, and would do so for a whole outage.
   */
  catchUp(names: readonly Key[]): void {
    for (const copy of this.all) {
      if (!names.some((name) => name.startsWith(copy.prefix) || copy.prefix.startsWith(name))) {
        continue;
      }
      this.#platform.clock.setTimer(CATCH_UP_DELAY_MS, () => copy.onDemand());
    }
  }

  /** Returns the size that the other copies leave to `copy`. */
  measureRoomBytes(copy: Copy): number {
    return this.all.filter((other) => other !== copy).reduce(
      (room, { contents, pendingBytes }) => room - Math.max(contents?.sizeBytes ?? 0, pendingBytes),
      this.memoryMaxBytes,
    );
  }

  /** Deletes the files of removed prefixes, if every configured prefix has a whole copy. */
  deleteRemoved(): void {
    if (this.all.some(({ contents }) => contents === undefined)) return;
    const { disk, log } = this.#platform;
    for (const file of this.#removedFiles.splice(0)) {
      // The next start tries again.
      if (!attemptOnDisk(() => disk.remove(file))) continue;
      log.log("info", "deleted the copy of a removed prefix", { event: "edge.copy_deleted", file });
    }
  }
}
