// Write-ahead undo log of the unsynced changes in a data directory. After killing a node, the chaos
// runner uses it to roll back the changes that a power loss could have lost.
//
// The log is stored next to the data directory. It is never fsynced, because it has to survive only
// a process crash.

import { Buffer } from "node:buffer";
import * as fs from "node:fs";

/**
 * An unsynced change to a file or directory. Files are identified by inode, which survives renames.
 */
export type Change = DataChange | EntryChange;

/** A write of `lengthBytes` at `offset`, or a truncation to `offset`. */
export interface DataChange {
  readonly op: "write" | "truncate";
  readonly sequence: number;
  readonly file: number;
  readonly offset: number;
  readonly lengthBytes: number;
  readonly sizeBefore: number;
  /**
   * Previous contents at `offset`. Omitted trailing bytes were zero or past the end of the file.
   */
  readonly before: Uint8Array;
}

/** A change to a directory entry. */
export interface EntryChange {
  readonly op: "create" | "mkdir" | "rename" | "remove";
  readonly sequence: number;
  readonly path: string;
  /** Source path of a rename. */
  readonly from?: string;
  /** Inode of the file that a remove or rename unlinked. The file is preserved at `preservedFilePath`. */
  readonly buried?: number;
  /** Directory whose fsync makes the change durable. */
  readonly folder: string;
}

export type NewChange = Omit<DataChange, "sequence"> | Omit<EntryChange, "sequence">;

/** Journal record stating that an fsync covered the listed changes. */
interface Settled {
  readonly op: "settled";
  readonly sequences: readonly number[];
}

export function isData(change: Change): change is DataChange {
  return change.op === "write" || change.op === "truncate";
}

const HEAD_BYTES = 8;
/** File size above which a journal with no outstanding changes is truncated. */
const IDLE_BYTES_MAX = 1024 * 1024;
/** File size above which the journal is compacted by dropping synced changes. */
const BYTES_MAX = 64 * 1024 * 1024;
const NO_BYTES = new Uint8Array(0);

/** Returns the directory that holds the journal of `dataDir`. */
export function unsyncedDirectory(dataDir: string): string {
  return `${dataDir.replace(/\/+$/, "")}.unsynced`;
}

/** Returns the path that preserves a removed or replaced file until the removal is durable. */
export function preservedFilePath(dataDir: string, file: number): string {
  return `${unsyncedDirectory(dataDir)}/grave-${file}`;
}

function encode(record: object, data: Uint8Array): Uint8Array {
  const head = new TextEncoder().encode(JSON.stringify(record));
  const bytes = new Uint8Array(HEAD_BYTES + head.length + data.length);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, head.length);
  view.setUint32(4, data.length);
  bytes.set(head, HEAD_BYTES);
  bytes.set(data, HEAD_BYTES + head.length);
  return bytes;
}

function encodeChange(change: Change): Uint8Array {
  if (!isData(change)) return encode(change, NO_BYTES);
  const { before, ...head } = change;
  return encode(head, before);
}

function* records(bytes: Uint8Array): Generator<{ head: Change | Settled; data: Uint8Array }> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  for (let at = 0; at + HEAD_BYTES <= bytes.length;) {
    const headEnd = at + HEAD_BYTES + view.getUint32(at);
    const end = headEnd + view.getUint32(at + 4);
    // The process died while writing this record, so the change itself was never started.
    if (end > bytes.length) return;
    const head = JSON.parse(new TextDecoder().decode(bytes.subarray(at + HEAD_BYTES, headEnd)));
    yield { head, data: bytes.slice(headEnd, end) };
    at = end;
  }
}

/** The unsynced changes of one data directory, held in memory and in the journal file. */
export class UndoJournal {
  readonly dataDir: string;
  readonly #path: string;
  #descriptor: number;
  #changes: Change[] = [];
  #sequence = 0;
  #sizeBytes = 0;
  #rewriteAtBytes = BYTES_MAX;

  /** Opens the journal and loads any changes left by a previous process. */
  constructor(dataDir: string) {
    this.dataDir = dataDir;
    fs.mkdirSync(unsyncedDirectory(dataDir), { recursive: true });
    this.#path = `${unsyncedDirectory(dataDir)}/journal`;
    this.#descriptor = fs.openSync(this.#path, "a+");
    this.#load(fs.readFileSync(this.#path));
  }

  /** Unsynced changes, oldest first. */
  get changes(): readonly Change[] {
    return this.#changes;
  }

  /** Records a change. Must be called before the change is made. */
  add(change: NewChange): Change {
    const numbered = { ...change, sequence: ++this.#sequence } as Change;
    this.#changes.push(numbered);
    this.#append(encodeChange(numbered));
    return numbered;
  }

  /** Marks `changes` as durable after an fsync. */
  markDurable(changes: readonly Change[]): void {
    if (changes.length === 0) return;
    const sequences = changes.map(({ sequence }) => sequence);
    for (const file of this.#settle(new Set(sequences))) this.#deletePreserved(file);
    if (this.#changes.length === 0 && this.#sizeBytes > IDLE_BYTES_MAX) {
      fs.ftruncateSync(this.#descriptor, 0);
      this.#sizeBytes = 0;
      return;
    }
    this.#append(encode({ op: "settled", sequences }, NO_BYTES));
    if (this.#sizeBytes > this.#rewriteAtBytes) this.#rewrite();
  }

  /** Discards all changes. Called after a power loss has been applied. */
  clear(): void {
    this.#changes = [];
    this.#deleteUnreferenced();
    this.#rewrite();
  }

  close(): void {
    fs.closeSync(this.#descriptor);
  }

  #load(bytes: Uint8Array): void {
    for (const { head, data } of records(bytes)) {
      if (head.op === "settled") this.#settle(new Set(head.sequences));
      else {
        this.#changes.push(isData(head) ? { ...head, before: data } : head);
        this.#sequence = head.sequence;
      }
    }
    this.#deleteUnreferenced();
    this.#rewrite();
  }

  /** Drops the given changes and returns the inodes whose removal is now durable. */
  #settle(sequences: ReadonlySet<number>): Set<number> {
    const gone = new Set<number>();
    for (const change of this.#changes) {
      if (isData(change) || change.buried === undefined) continue;
      if (sequences.has(change.sequence)) gone.add(change.buried);
    }
    // Also drop the writes to those files, because their inodes may be reused.
    this.#changes = this.#changes.filter((change) =>
      !sequences.has(change.sequence) && !(isData(change) && gone.has(change.file))
    );
    return gone;
  }

  #deletePreserved(file: number): void {
    fs.rmSync(preservedFilePath(this.dataDir, file), { force: true });
  }

  /** Deletes the preserved files that no outstanding change refers to. */
  #deleteUnreferenced(): void {
    const kept = new Set(this.#changes.map((change) => isData(change) ? undefined : change.buried));
    for (const name of fs.readdirSync(unsyncedDirectory(this.dataDir))) {
      const file = /^grave-(\d+)$/.exec(name)?.[1];
      if (file !== undefined && !kept.has(Number(file))) this.#deletePreserved(Number(file));
    }
  }

  /**
   * Compacts the journal into a new file and renames it, so that a crash leaves a valid journal.
   */
  #rewrite(): void {
    const whole = Buffer.concat(this.#changes.map(encodeChange));
    fs.writeFileSync(`${this.#path}.new`, whole);
    fs.renameSync(`${this.#path}.new`, this.#path);
    fs.closeSync(this.#descriptor);
    this.#descriptor = fs.openSync(this.#path, "a+");
    this.#sizeBytes = whole.length;
    this.#rewriteAtBytes = Math.max(BYTES_MAX, 2 * whole.length);
  }

  #append(bytes: Uint8Array): void {
    for (let done = 0; done < bytes.length;) {
      done += fs.writeSync(this.#descriptor, bytes, done, bytes.length - done);
    }
    this.#sizeBytes += bytes.length;
  }
}
