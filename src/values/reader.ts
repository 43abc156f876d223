// Reads of one replica's values: merging of adjacent entries, verification, and the handling of
// damage. A value that fails its check is read once more, and then requested from a peer.

import { bytesFromLatin1 } from "../base/bytes.ts";
import { VALUE_READ_BYTES, VALUE_READ_GAP_BYTES_MAX, VALUE_RETRY_MS } from "../base/limits.ts";
import { DiskError } from "../platform/ports.ts";
import type { ColdValue } from "../store/cold/value_log.ts";
import type { FileSet } from "./file_set.ts";
import { entrySize, fileNumberAt, verifyEntry } from "./format.ts";
import { isOutOfDescriptors } from "./open_files.ts";
import type { Resources, ValueSink, ValueSource } from "./resources.ts";
import { type ReadPriority, type RepairResult, type ValueOwner, ValueReadError } from "./types.ts";
import type { ValueFile } from "./value_file.ts";

/** Entries of one file that a single read covers. */
interface Run {
  readonly file: ValueFile;
  readonly values: ColdValue[];
  readonly start: number;
  end: number;
}

const NOTHING = new Uint8Array(0);

export class Reader implements ValueSource {
  readonly #resources: Resources;
  readonly #files: FileSet;
  readonly #owner: ValueOwner;
  /** Repairs in flight, by the damaged address. */
  readonly #repairs = new Map<number, Promise<RepairResult>>();

  constructor(resources: Resources, files: FileSet, owner: ValueOwner) {
    this.#resources = resources;
    this.#files = files;
    this.#owner = owner;
  }

  isBuffered({ address }: ColdValue): boolean {
    return this.#files.find(fileNumberAt(address))?.isBuffered(address) ?? false;
  }

  readBuffered(value: ColdValue): Uint8Array | undefined {
    const file = this.#files.find(fileNumberAt(value.address));
    if (!file?.isBuffered(value.address)) return undefined;
    return verifyEntry(file.copyBuffered(value.address, entrySize(value)), 0, value);
  }

  readBlocking(value: ColdValue): Uint8Array {
    const { counters, openFiles } = this.#resources;
    const file = this.#files.find(fileNumberAt(value.address));
    if (file === undefined || this.#resources.isClosed) throw closedError(value);
    counters.blockingReads++;
    const entry = new Uint8Array(entrySize(value));
    for (let attempt = 0; attempt < 2; attempt++) {
      let descriptor;
      try {
        descriptor = openFiles.acquire(file);
        const length = descriptor.handle.readSync(entry, value.address - file.base);
        counters.diskReads++;
        counters.readBytes += length;
        const bytes = verifyEntry(entry.subarray(0, length), 0, value);
        if (bytes !== undefined) return bytes;
      } catch (error) {
        if (!(error instanceof DiskError)) throw error;
      } finally {
        if (descriptor !== undefined) openFiles.release(descriptor);
      }
    }
    this.#markDamaged(file, value);
    throw damagedError(file, value);
  }

  load(
    values: readonly ColdValue[],
    priority: ReadPriority,
    sink: ValueSink,
    admitted?: Promise<void>,
  ): Promise<void> {
    const reads = this.#plan(values, sink).map((run) =>
      this.#loadRun(run, priority, sink, admitted)
    );
    return reads.length === 1 ? reads[0] : Promise.all(reads).then(() => {});
  }

  /** Reads a value for a peer, without repair. Resolves with undefined if it is damaged. */
  async readOwn(value: ColdValue): Promise<Uint8Array | "unavailable" | undefined> {
    const file = this.#files.find(fileNumberAt(value.address));
    if (file === undefined) return "unavailable";
    if (file.isBuffered(value.address)) return this.readBuffered(value);
    file.pins++;
    try {
      for (let attempt = 0; attempt < 2; attempt++) {
        // The peer's apply may be waiting.
        const offset = value.address - file.base;
        const entry = await this.readRange(file, offset, entrySize(value), "apply");
        const copy = verifyEntry(entry, 0, value);
        if (copy !== undefined) return copy;
      }
      if (this.#resources.isClosed) return "unavailable";
      this.#markDamaged(file, value);
      return undefined;
    } finally {
      this.#files.unpin(file);
    }
  }

  /**
   * Reads up to `sizeBytes` of a pinned file into a new array. The result is empty if the read
   * fails or is cancelled, and short if the file is.
   */
  async readRange(
    file: ValueFile,
    offset: number,
    sizeBytes: number,
    priority: ReadPriority,
    sink?: ValueSink,
  ): Promise<Uint8Array> {
    const { counters, openFiles, readSlots, options: { clock } } = this.#resources;
    const startedMs = clock.monotonicMs();
    for (;;) {
      const turn = readSlots.acquire(priority);
      // Reach: VALUE_READS_IN_FLIGHT_MAX
      if (turn !== undefined) await turn;
      let descriptor;
      try {
        if (sink?.isCancelled || this.#resources.isClosed) return NOTHING;
        descriptor = openFiles.acquire(file);
        const bytes = new Uint8Array(sizeBytes);
        const length = await descriptor.handle.read(bytes, offset);
        counters.diskReads++;
        counters.readBytes += length;
        if (priority !== "background") {
          counters.readDuration.observeMs(clock.monotonicMs() - startedMs);
        }
        return length === sizeBytes ? bytes : bytes.subarray(0, length);
      } catch (error) {
        if (!(error instanceof DiskError)) throw error;
        if (!isOutOfDescriptors(error)) return NOTHING;
      } finally {
        if (descriptor !== undefined) openFiles.release(descriptor);
        readSlots.release();
      }
      // A lack of descriptors is not damage.
      await this.#resources.sleep(VALUE_RETRY_MS);
    }
  }

  /** Groups values into runs in address order, and pins the file of each run. */
  #plan(values: readonly ColdValue[], sink: ValueSink): Run[] {
    const runs: Run[] = [];
    const sorted = values.length > 1 ? values.toSorted((a, b) => a.address - b.address) : values;
    for (const value of sorted) {
      const file = this.#files.find(fileNumberAt(value.address));
      if (file === undefined) {
        sink.accept(value, closedError(value));
        continue;
      }
      const start = value.address - file.base;
      const end = start + entrySize(value);
      const last = runs.at(-1);
      if (
        last?.file === file && start - last.end <= VALUE_READ_GAP_BYTES_MAX &&
        end - last.start <= VALUE_READ_BYTES && !file.isBuffered(value.address)
      ) {
        last.values.push(value);
        last.end = Math.max(last.end, end);
      } else {
        file.pins++;
        runs.push({ file, values: [value], start, end });
      }
    }
    return runs;
  }

  async #loadRun(
    { file, values, start, end }: Run,
    priority: ReadPriority,
    sink: ValueSink,
    admitted: Promise<void> | undefined,
  ): Promise<void> {
    try {
      if (admitted !== undefined) await admitted;
      const range = file.isBuffered(file.base + start)
        ? file.copyBuffered(file.base + start, end - start)
        : await this.readRange(file, start, end - start, priority, sink);
      if (sink.isCancelled) return;
      // Views are cheaper than copies, but they would keep the gaps in memory too.
      const hasGaps = values.reduce((sum, value) => sum + entrySize(value), 0) < end - start;
      let retries: Promise<void>[] | undefined;
      for (const value of values) {
        const bytes = verifyEntry(range, value.address - file.base - start, value);
        if (bytes !== undefined) sink.accept(value, hasGaps ? bytes.slice() : bytes);
        else (retries ??= []).push(this.#retry(file, value, priority, sink));
      }
      if (retries !== undefined) await Promise.all(retries);
    } finally {
      this.#files.unpin(file);
    }
  }

  /** Handles a value that has failed its first check. */
  async #retry(
    file: ValueFile,
    value: ColdValue,
    priority: ReadPriority,
    sink: ValueSink,
  ): Promise<void> {
    const offset = value.address - file.base;
    const entry = await this.readRange(file, offset, entrySize(value), priority, sink);
    if (sink.isCancelled) return;
    const bytes = verifyEntry(entry, 0, value);
    if (bytes !== undefined) return sink.accept(value, bytes);
    if (this.#resources.isClosed) return sink.accept(value, closedError(value));
    this.#markDamaged(file, value);
    // A clone keeps the old address of a value that has been copied or repaired since.
    const live = this.#locateLive(value);
    if (live !== undefined && live.address !== value.address) {
      return await this.load([live], priority, {
        get isCancelled() {
          return sink.isCancelled;
        },
        accept: (_live, outcome) => sink.accept(value, outcome),
      });
    }
    let repair = this.#repairs.get(value.address);
    if (repair === undefined) {
      repair = this.#repair(file, value, priority).finally(() =>
        this.#repairs.delete(value.address)
      );
      this.#repairs.set(value.address, repair);
    }
    const result = await repair;
    if (result instanceof Uint8Array) return sink.accept(value, result);
    const error = damagedError(file, value);
    error.isTransient = result === "unavailable";
    // Peers also lack a revision that they have overwritten.
    error.isLost = !error.isTransient && this.#locateLive(value) !== undefined &&
      this.#owner.isLeader?.() === true;
    sink.accept(value, error);
  }

  /**
   * Gets a value from a peer, and stores the copy if the live index still has the damaged entry.
   */
  async #repair(file: ValueFile, value: ColdValue, priority: ReadPriority): Promise<RepairResult> {
    const { counters, repairSlots, writer, options } = this.#resources;
    let bytes: RepairResult;
    await repairSlots.acquire(priority);
    try {
      if (!this.#files.hasEnded) bytes = await this.#owner.repair?.(value);
    } catch (error) {
      options.log.log("warn", "cannot get a damaged value from a peer", {
        event: "values.repair_failed",
        error: String(error),
      });
    } finally {
      repairSlots.release();
    }
    if (bytes instanceof Uint8Array && bytes.length !== value.length) bytes = undefined;
    this.#logRepair(file, value, bytes);
    if (!(bytes instanceof Uint8Array)) return bytes;
    // Reach: peer-repairs-a-value
    counters.repairs++;
    // If the buffers are full, compaction repairs the value again, because its file is marked.
    if (writer.hasRoom && this.#locateLive(value)?.address === value.address) {
      const to = this.#files.append(bytesFromLatin1(value.key), value.revision, bytes);
      this.#owner.cold()!.relocate(value.key, value.address, to);
    }
    return bytes;
  }

  /** Logs each kind of outcome once per file, because a file may have many damaged values. */
  #logRepair(file: ValueFile, value: ColdValue, result: RepairResult): void {
    const outcome = result instanceof Uint8Array ? "repaired" : result ?? "lost";
    if (this.#files.hasEnded || file.loggedRepairs.includes(outcome)) return;
    file.loggedRepairs.push(outcome);
    const { log } = this.#resources.options;
    const fields = { path: file.path, offset: value.address - file.base };
    if (outcome === "repaired") {
      log.log("info", "a peer or a second copy supplied a damaged value", {
        event: "values.repaired",
        ...fields,
      });
    } else if (outcome === "unavailable") {
      log.log("warn", "a peer that may have a damaged value is unavailable; will retry", {
        event: "values.repair_delayed",
        ...fields,
      });
    } else {
      log.log("error", "no peer has an intact copy of this revision of a damaged value", {
        event: "values.unrepairable",
        ...fields,
      });
    }
  }

  /** Returns where the live index has the same version of a value. */
  #locateLive({ key, revision }: ColdValue): ColdValue | undefined {
    const live = this.#files.hasEnded ? undefined : this.#owner.cold()?.locate(key);
    return live?.revision === revision ? live : undefined;
  }

  #markDamaged(file: ValueFile, value: ColdValue): void {
    this.#resources.counters.damagedReads++;
    if (file.isDamaged) return;
    file.isDamaged = true;
    this.#resources.options.log.log("error", "a value file is damaged", {
      event: "values.file_damaged",
      path: file.path,
      offset: value.address - file.base,
    });
  }
}

function closedError(value: ColdValue): ValueReadError {
  return new ValueReadError("closed", "its replica was stopped or replaced", value);
}

function damagedError(file: ValueFile, value: ColdValue): ValueReadError {
  const reason = `${file.path} is damaged at offset ${value.address - file.base}`;
  return new ValueReadError("damaged", reason, value);
}
