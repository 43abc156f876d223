// A redo log of the cold values that a sole replica's entries have read since its checkpoint.
//
// Recovery applies those entries again, so it needs their values even if the keys have been deleted
// since. No peer could supply a damaged one, and the partition would stop
// (invariant: replay-copies). A record is `log index f64 | revision f64 | entry size u32 | entry of
// a value file`.

import { bytesFromLatin1, latin1FromRange } from "../base/bytes.ts";
import type { LogIndex, PartitionId, ReplicaId } from "../base/ids.ts";
import { VALUE_FILE_BYTES_MAX } from "../base/limits.ts";
import { type Disk, DiskError, type DiskFile } from "../platform/ports.ts";
import { type ColdValue, VALUE_HEADER_BYTES } from "../store/cold/value_log.ts";
import { entrySize, parseKeyEnd, verifyEntry, writeEntry } from "./format.ts";
import type { Resources } from "./resources.ts";

export const REPLAY_FOLDER = "replay";
const HEAD_BYTES = 20;
/**
 * Delay of a sync. Only damage to a value and a power failure within this time lose both copies.
 */
const SYNC_DELAY_MS = 1000;

interface CopyFile {
  readonly path: string;
  sizeBytes: number;
  /**
   * Index of the last entry with a copy. It is infinite until an earlier process's file is read.
   */
  lastIndex: LogIndex;
}

/** A verified copy in a file of an earlier process. Its address is its offset. */
interface Copy extends ColdValue {
  readonly path: string;
}

function parseName(name: string): [PartitionId, ReplicaId, number] | undefined {
  const match = /^(\d+)-(\d+)-(\d+)\.val$/.exec(name);
  return match === null ? undefined : [Number(match[1]), Number(match[2]), Number(match[3])];
}

/** Deletes the copies of replicas that the node does not host. */
export function removeOrphanedCopies(
  disk: Disk,
  isHosted: (partition: PartitionId, replicaId: ReplicaId) => boolean,
): void {
  for (const name of disk.list(REPLAY_FOLDER)) {
    const ids = parseName(name);
    if (ids !== undefined && !isHosted(ids[0], ids[1])) tryRemove(disk, `${REPLAY_FOLDER}/${name}`);
  }
}

function tryRemove(disk: Disk, path: string): void {
  try {
    disk.remove(path);
  } catch (error) {
    // The next process finds the file and deletes it.
    if (!(error instanceof DiskError)) throw error;
  }
}

/** One replica's copies. They are redundant, so no disk error here fails an entry or the node. */
export class ReplayCopies {
  readonly #resources: Resources;
  readonly #prefix: string;
  readonly #files = new Set<CopyFile>();
  #nextNumber = 1;
  /** The file that takes appends. It is never a file of an earlier process. */
  #active: CopyFile | undefined;
  /** The files whose sync is scheduled. */
  readonly #unsynced = new Set<CopyFile>();
  #hasWarned = false;
  /** The copies of earlier processes by revision and key, once a repair has needed them. */
  #earlier: Promise<Map<string, Copy>> | undefined;
  /** Bytes saved since the last checkpoint started. Infinite if an earlier process saved some. */
  addedBytes = 0;

  constructor(
    resources: Resources,
    partition: PartitionId,
    id: ReplicaId,
  ) {
    this.#resources = resources;
    this.#prefix = `${REPLAY_FOLDER}/${partition}-${id}-`;
    for (const name of resources.options.disk.list(REPLAY_FOLDER)) {
      const [path, ids] = [`${REPLAY_FOLDER}/${name}`, parseName(name)];
      if (ids === undefined || !path.startsWith(this.#prefix)) continue;
      this.#files.add({ path, sizeBytes: 0, lastIndex: Infinity });
      this.#nextNumber = Math.max(this.#nextNumber, ids[2] + 1);
      this.addedBytes = Infinity;
    }
  }

  /** Writes a copy of a value that the entry at `index` reads. It is synced in the background. */
  save(index: LogIndex, value: ColdValue, bytes: Uint8Array): void {
    const { disk } = this.#resources.options;
    if (this.#active === undefined || this.#active.sizeBytes >= VALUE_FILE_BYTES_MAX) {
      const path = `${this.#prefix}${this.#nextNumber++}.val`;
      this.#files.add(this.#active = { path, sizeBytes: 0, lastIndex: index });
    }
    const file = this.#active;
    const record = new Uint8Array(HEAD_BYTES + entrySize(value));
    const head = new DataView(record.buffer);
    head.setFloat64(0, index);
    head.setFloat64(8, value.revision);
    head.setUint32(16, entrySize(value));
    const address = file.sizeBytes + HEAD_BYTES;
    writeEntry(record, HEAD_BYTES, address, bytesFromLatin1(value.key), value.revision, bytes);
    let handle: DiskFile | undefined;
    try {
      if (file.sizeBytes === 0) disk.mkdir(REPLAY_FOLDER);
      // A node may have a thousand replicas, so none keeps a descriptor.
      handle = disk.open(file.path, { create: true });
      handle.writeSync(record, file.sizeBytes);
      file.sizeBytes += record.length;
      file.lastIndex = index;
      this.addedBytes += record.length;
      if (!this.#unsynced.has(file)) this.#syncLater(file);
    } catch (error) {
      this.#warn(error);
    } finally {
      handle?.close();
    }
  }

  /** Starts a new file, so that the checkpoint that begins now makes all the others obsolete. */
  rotate(): void {
    this.#active = undefined;
    this.addedBytes = 0;
  }

  /** Deletes the files that recovery from a durable snapshot at `index` does not need. */
  async trim(index: LogIndex): Promise<void> {
    for (const file of this.#files) {
      if (file.lastIndex === Infinity) await this.#scan(file, () => {});
      if (file.lastIndex > index) continue;
      if (file === this.#active) this.#active = undefined;
      this.#files.delete(file);
      this.#earlier = undefined;
      tryRemove(this.#resources.options.disk, file.path);
    }
  }

  /** Resolves with a verified copy that an earlier process has saved, if there is one. */
  async find({ key, revision }: ColdValue): Promise<Uint8Array | undefined> {
    const copy = (await (this.#earlier ??= this.#index())).get(`${revision} ${key}`);
    // A later repair may be able to read a file that this one could not.
    if (copy === undefined && this.#hasWarned) this.#earlier = undefined;
    return copy && verifyEntry(await this.#read(copy.path, copy.address, entrySize(copy)), 0, copy);
  }

  async #index(): Promise<Map<string, Copy>> {
    const copies = new Map<string, Copy>();
    for (const file of [...this.#files].filter(({ sizeBytes }) => sizeBytes === 0)) {
      await this.#scan(file, (copy) => copies.set(`${copy.revision} ${copy.key}`, copy));
    }
    return copies;
  }

  /** Visits the intact copies in a file of an earlier process, and determines its last index. */
  async #scan(file: CopyFile, visit: (copy: Copy) => void): Promise<void> {
    const { path } = file;
    const bytes = await this.#read(path, 0);
    const view = new DataView(bytes.buffer);
    let lastIndex = 0;
    for (let at = 0, address; (address = at + HEAD_BYTES) + VALUE_HEADER_BYTES <= bytes.length;) {
      const [keyEnd, end] = [parseKeyEnd(bytes, address), address + view.getUint32(at + 16)];
      if (end < keyEnd || end > bytes.length) break;
      const key = latin1FromRange(bytes, address + VALUE_HEADER_BYTES, keyEnd);
      const copy = { path, key, revision: view.getFloat64(at + 8), address, length: end - keyEnd };
      if (verifyEntry(bytes, address, copy) !== undefined) {
        lastIndex = view.getFloat64(at);
        visit(copy);
      }
      at = end;
    }
    file.lastIndex = lastIndex;
  }

  /** Reads a range, by default up to the end of the file. The result is empty after an error. */
  async #read(path: string, offset: number, sizeBytes?: number): Promise<Uint8Array> {
    let handle: DiskFile | undefined;
    try {
      handle = this.#resources.options.disk.open(path, { readOnly: true });
      const bytes = new Uint8Array(sizeBytes ?? handle.sizeSync() - offset);
      return bytes.subarray(0, await handle.read(bytes, offset));
    } catch (error) {
      this.#warn(error);
      return new Uint8Array();
    } finally {
      handle?.close();
    }
  }

  async #syncLater(file: CopyFile): Promise<void> {
    const { disk } = this.#resources.options;
    this.#unsynced.add(file);
    await this.#resources.sleep(SYNC_DELAY_MS);
    this.#unsynced.delete(file);
    let handle: DiskFile | undefined;
    try {
      if (this.#resources.isClosed || !disk.exists(file.path)) return;
      handle = disk.open(file.path);
      await handle.sync();
      handle.close();
      for (const folder of [REPLAY_FOLDER, ""]) await disk.syncDirectory(folder);
    } catch (error) {
      this.#warn(error);
    } finally {
      handle?.close();
    }
  }

  #warn(error: unknown): void {
    if (!(error instanceof DiskError)) throw error;
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    this.#resources.options.log.log(
      "warn",
      "cannot keep a second copy of the values that the log needs",
      {
        event: "values.copy_failed",
        error: String(error),
      },
    );
  }
}
