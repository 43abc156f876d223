// A strict in-memory value log, and a driver for a store that uses it.

import { assert, assertEquals } from "@std/assert";
import { latin1FromBytes } from "../../../src/base/bytes.ts";
import { Level, NEWEST_LEVEL } from "../../../src/base/levels.ts";
import {
  type ColdValue,
  encodeEnvelope,
  FILE_SPAN_BYTES,
  type FileUser,
  StoreMachine,
  VALUE_HEADER_BYTES,
  type ValueLog,
} from "../../../src/store/mod.ts";

export const fileOf = (address: number) => Math.floor(address / FILE_SPAN_BYTES);

/** Value log that fails on any read that was not fetched, outside a trial run. */
export class StrictValueLog implements ValueLog {
  isOverBudget = false;
  readonly entries = new Map<number, { key: string; revision: number; value: Uint8Array }>();
  readonly users = new Set<FileUser>();
  #next = FILE_SPAN_BYTES;
  #fetched = new Set<number>();
  #misses: ColdValue[] | undefined;

  append(key: Uint8Array, revision: number, value: Uint8Array): number {
    const address = this.#next;
    this.entries.set(address, { key: latin1FromBytes(key), revision, value: value.slice() });
    this.#next += VALUE_HEADER_BYTES + key.length + value.length;
    if (this.#next - fileOf(address) * FILE_SPAN_BYTES > 4096) {
      this.#next = (fileOf(address) + 1) * FILE_SPAN_BYTES;
    }
    return address;
  }

  valueOf(wanted: ColdValue): Uint8Array | undefined {
    if (!this.#fetched.has(wanted.address)) {
      assert(this.#misses !== undefined, `the value of ${wanted.key} was read without a fetch`);
      return void this.#misses.push(wanted);
    }
    const entry = this.entries.get(wanted.address);
    assert(
      entry?.key === wanted.key && entry.revision === wanted.revision &&
        entry.value.length === wanted.length,
      `the index has a wrong location for ${wanted.key}`,
    );
    return entry.value;
  }

  retain(user: FileUser): () => void {
    this.users.add(user);
    return () => assert(this.users.delete(user), "a user was released twice");
  }

  /** Runs `read` with only `values` in memory. */
  withFetched<T>(values: readonly ColdValue[], read: () => T): T {
    this.#fetched = new Set(values.map(({ address }) => address));
    try {
      return read();
    } finally {
      this.#fetched = new Set();
    }
  }

  /** Returns the values that a trial run of `read` misses. */
  trial(read: () => unknown): ColdValue[] {
    const misses = this.#misses = [];
    read();
    this.#misses = undefined;
    return misses;
  }

  /** Runs `read` after a single trial, which must find all of its misses. */
  read<T>(read: () => T): T {
    return this.withFetched(this.trial(read), read);
  }

  /** Runs the steps of an image or hash, with fetched values only in the step after their fetch. */
  drive(steps: Iterator<unknown>) {
    const chunks: Uint8Array[] = [];
    const fetches: ColdValue[][] = [];
    for (let fetch = [];;) {
      const { done, value } = this.withFetched(fetch, () => steps.next());
      if (done) return { chunks, fetches, result: value };
      fetch = value?.fetch ?? [];
      if (value instanceof Uint8Array) chunks.push(value);
      else if (value !== undefined) fetches.push(fetch);
    }
  }

  /** Deletes the files that no user names. */
  collect(): void {
    const named = new Set([...this.users].flatMap(({ liveBytes }) => [...liveBytes.keys()]));
    for (const address of this.entries.keys()) {
      if (!named.has(fileOf(address))) this.entries.delete(address);
    }
  }
}

/** Asserts that an index counts exactly the entries that it names. */
export function assertLiveBytes(cold): void {
  const expected = new Map<number, number>();
  for (const { key, address, length } of cold.values("")) {
    const sizeBytes = VALUE_HEADER_BYTES + key.length + length;
    expected.set(fileOf(address), (expected.get(fileOf(address)) ?? 0) + sizeBytes);
  }
  assertEquals(new Map(cold.liveBytes), expected);
}

/** Applies entries to a tiered store, with only the values that it announces in memory. */
export class TieredDriver {
  readonly log = new StrictValueLog();
  readonly machine: StoreMachine;
  index = 0;
  timeMs = 0;

  constructor(level: number = Level.Tiering) {
    this.machine = new StoreMachine(level, NEWEST_LEVEL, this.log);
  }

  get store() {
    return this.machine.store;
  }

  applyEntry(data: Uint8Array) {
    const apply = () => this.machine.apply(++this.index, 1, data, true);
    return this.log.withFetched(this.machine.valuesReadBy(data), apply);
  }

  apply(command, idempotency?) {
    return this.applyEntry(encodeEnvelope({ timeMs: this.timeMs, command, idempotency })).result;
  }

  evict(): void {
    while (this.store.evict(64 * 1024) > 0);
  }

  /** Empties the watch history, and evicts everything. */
  spill(): void {
    this.apply({ kind: "trimHistory", sizeBytes: 0, limit: 65_536 });
    this.evict();
  }

  hash(): string {
    return this.log.drive(this.machine.stateHashSteps()).result;
  }

  image(): Uint8Array[] {
    const image = this.machine.image();
    const { chunks } = this.log.drive(image.steps());
    image.release();
    return chunks;
  }

  checkpoint(): Uint8Array[] {
    const checkpoint = this.machine.checkpoint();
    const chunks = [...checkpoint.chunks()];
    checkpoint.release();
    return chunks;
  }

  load(chunks: readonly Uint8Array[], kind: "image" | "checkpoint"): void {
    const loader = this.machine.beginLoad(chunks.reduce((sum, one) => sum + one.length, 0), kind);
    try {
      for (const chunk of chunks) {
        const reused = chunk.slice();
        loader.push(reused);
        reused.fill(0xff);
      }
      loader.finish();
    } finally {
      loader.abort();
    }
  }
}
