// Compresses large values with zstd once, before they are proposed, if that saves enough space.
// They then stay compressed in the WAL, in memory, in snapshots and between nodes (invariant:
// compression-is-transparent).

import { constants, crc32, zstdCompressSync } from "node:zlib";
import { assert } from "../base/assert.ts";
import {
  COMPRESSION_AT_ONCE_BYTES_MAX,
  COMPRESSION_SAMPLE_BYTES,
  COMPRESSION_SAMPLED_FROM_BYTES,
} from "../base/limits.ts";
import type { Change } from "./api/api_types.ts";
import type { Clock } from "../platform/ports.ts";
import { type Command, type CommandValue, storedLength } from "../store/mod.ts";
import type { TxnCommand, TxnOperation } from "../store/types.ts";
import { TimeSlices } from "./api/time_slices.ts";

export interface CompressionOptions {
  /** Minimum size of a value that is compressed. */
  readonly thresholdBytes: number;
  /** The zstd compression level, from 1 to 19. */
  readonly level: number;
}

/** Minimum fraction that compression must save to justify decompressing on every read. */
const GAIN_MIN = 1 / 8;

function isPut(
  operation: TxnOperation,
): operation is Extract<TxnOperation, { kind: "put" | "putStamped" }> {
  return operation.kind === "put" || operation.kind === "putStamped";
}

export class Compressor {
  readonly #packed = new WeakSet<TxnCommand>();
  readonly #thresholdBytes: number;
  readonly #params: Record<number, number>;

  constructor({ thresholdBytes, level }: CompressionOptions) {
    assert(thresholdBytes > 0, "the compression threshold must be positive");
    this.#thresholdBytes = thresholdBytes;
    this.#params = { [constants.ZSTD_c_compressionLevel]: level };
  }

  /** Returns whether the command is a transaction that `packInSlices` should compress first. */
  needsSlices(command: Command): boolean {
    if (command.kind !== "txn" || this.#packed.has(command)) return false;
    let sizeBytes = 0;
    for (const operation of command.then) {
      if (isPut(operation)) sizeBytes += storedLength(operation.value);
    }
    return sizeBytes > COMPRESSION_AT_ONCE_BYTES_MAX;
  }

  /** Works like `pack`, but yields between the values. `pack` leaves the result unchanged. */
  async packInSlices(command: Command, clock: Clock): Promise<TxnCommand> {
    assert(command.kind === "txn", "only a transaction is compressed in slices");
    const slices = new TimeSlices(clock);
    const then: TxnOperation[] = [];
    for (const operation of command.then) {
      if (slices.isOver) await slices.rest();
      then.push(this.#packOperation(operation));
    }
    await slices.rest();
    const packed = { ...command, then, else: command.else.map(this.#packOperation) };
    this.#packed.add(packed);
    return packed;
  }

  readonly #packOperation = (operation: TxnOperation): TxnOperation => {
    if (!isPut(operation)) return operation;
    const value = this.value(operation.value);
    return value === operation.value ? operation : { ...operation, value };
  };

  /** Returns the command with each value compressed if that saves enough space. */
  pack(command: Command): Command {
    switch (command.kind) {
      case "put":
        return this.packChange(command);
      case "txn": {
        if (this.#packed.has(command)) return command;
        const then = command.then.map(this.#packOperation);
        return { ...command, then, else: command.else.map(this.#packOperation) };
      }
      default:
        return command;
    }
  }

  /** Does the same as `pack` for a single-key write. */
  packChange(command: Change["command"]): Change["command"] {
    if (command.kind !== "put") return command;
    const value = this.value(command.value);
    return value === command.value ? command : { ...command, value };
  }

  /** Returns the value compressed if that saves enough space, and otherwise unchanged. */
  value(value: CommandValue): CommandValue {
    if (!(value instanceof Uint8Array) || value.length < this.#thresholdBytes) return value;
    if (value.length > COMPRESSION_SAMPLED_FROM_BYTES) {
      const middle = value.length >>> 1;
      // Reach: COMPRESSION_SAMPLE_BYTES
      if (!this.#gains(value.subarray(middle, middle + COMPRESSION_SAMPLE_BYTES))) return value;
    }
    const zstd = zstdCompressSync(value, { params: this.#params });
    return zstd.length <= value.length * (1 - GAIN_MIN)
      ? { zstd, plainLength: value.length, plainChecksum: crc32(value) }
      : value;
  }

  #gains(sample: Uint8Array): boolean {
    const { length } = zstdCompressSync(sample, { params: this.#params });
    return length <= sample.length * (1 - GAIN_MIN);
  }
}
