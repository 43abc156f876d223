// Interfaces between a partition's cold tier and the files that hold its values. The store is
// synchronous and does no I/O, so the node implements `ValueLog` (`src/values/`).

import type { Revision } from "../../base/ids.ts";
import type { Key } from "../types.ts";

/** Addresses per value file. No file is larger. */
export const FILE_SPAN_BYTES = 2 ** 26;
/** Size of the checksum and the key length that precede the key and value in a value file. */
export const VALUE_HEADER_BYTES = 5;

/** Position of an entry in a replica's value files: `file number * FILE_SPAN_BYTES + offset`. */
export type ValueAddress = number;

/** A value in a value file. Its key and revision identify its bytes on every replica. */
export interface ColdValue {
  readonly key: Key;
  readonly revision: Revision;
  readonly address: ValueAddress;
  /** Size of the value in the layout of `value.ts`. */
  readonly length: number;
}

/**
 * Step of an image or a state hash that requests values. The driver fetches them, and runs the next
 * step inside their scope. Later steps do not read them.
 */
export interface ValueFetch {
  readonly fetch: ColdValue[];
  /**
   * Callback for each value that is damaged, which then reads as empty instead of failing the step.
   * `isTransient` is true if a peer that may have the value did not respond.
   */
  readonly onDamaged?: (key: Key, isTransient: boolean) => void;
}

/** The value files of one replica. */
export interface ValueLog {
  /** Whether a snapshot that is being loaded should put its records into the cold tier. */
  readonly isOverBudget: boolean;
  /** Whether the disk needs the space of the files that only clones retain. */
  readonly isDiskShort?: boolean;
  /**
   * Appends an encoded value, which is readable immediately. Copies its arguments and never throws.
   * Callers wait between steps while the write buffers are full.
   */
  append(key: Uint8Array, revision: Revision, value: Uint8Array): ValueAddress;
  /**
   * Returns the verified bytes of a value that was fetched for the current request or entry. A miss
   * during a trial run is recorded and returns undefined: the caller continues with a placeholder,
   * and the trial's result is discarded. A miss outside a trial run is a counted blocking read.
   * The bytes must never change, because a record may keep them after their scope is released.
   */
  valueOf(value: ColdValue): Uint8Array | undefined;
  /** Keeps the files that `user` names until the returned function is called. */
  retain(user: FileUser): () => void;
}

/** A cold index, or a clone of one, that names value files. */
export interface FileUser {
  /** Exact size of the live entries, with headers and keys, by file number. It has no zeros. */
  readonly liveBytes: ReadonlyMap<number, number>;
}

/** The cold index of a partition, as compaction, scrubbing and repair use it. */
export interface ColdValues extends FileUser {
  /** Number of cold records. */
  readonly size: number;
  /** Returns where a key's value is, or undefined if the key is hot, absent or stored inline. */
  locate(key: Key): ColdValue | undefined;
  /** Moves a key's value to `to`. Returns false, and changes nothing, if it is not at `from`. */
  relocate(key: Key, from: ValueAddress, to: ValueAddress): boolean;
  /** Yields the values in files of [start, end) in key order. The index must stay unchanged. */
  values(start: Key, end?: Key): Iterable<ColdValue>;
  /** Returns the key that follows the first `count` records from `start`, if there is one. */
  findKeyAfter(start: Key, count: number): Key | undefined;
}
