// Measures how long the state machine of a very large partition blocks the event loop during
// inserts and overwrites, with and without a snapshot in progress. Counts only the main thread's
// CPU time, so other processes do not affect the result. Linux only.
//
//   deno task bench pauses [KEYS] [VALUE_BYTES]

import { readNumbers } from "./support/flags.ts";
import { printTable, writeJson } from "./support/report.ts";
import { encodeSnapshot, Store, type StoreState } from "../../src/store/mod.ts";
import { type EncodedPut, Records } from "../../src/store/records/records.ts";

const [[KEYS], [VALUE_BYTES]] = readNumbers(
  "deno task bench pauses [KEYS] [VALUE_BYTES]",
  "10000000",
  "128",
);
/** Number of changes applied between yields to the event loop. */
const CHANGES_A_STEP = 100;
const SNAPSHOT_SLICE_MS = 1;

const schedule = Deno.openSync("/proc/thread-self/schedstat");
const scratch = new Uint8Array(64);
const decoder = new TextDecoder();

/** Returns the CPU time of this thread. */
function threadMs(): number {
  schedule.seekSync(0, Deno.SeekMode.Start);
  const length = schedule.readSync(scratch) ?? 0;
  return parseInt(decoder.decode(scratch.subarray(0, length))) / 1e6;
}

/** Collects the step durations of one workload. */
class Steps {
  readonly #ms: number[] = [];

  measure(work: () => void): void {
    const startedMs = threadMs();
    work();
    this.#ms.push(threadMs() - startedMs);
  }

  row(what: string): Record<string, unknown> {
    const sorted = this.#ms.toSorted((a, b) => b - a);
    const sum = sorted.reduce((sum, ms) => sum + ms, 0);
    return {
      what,
      steps: sorted.length,
      "mean ms": (sum / sorted.length).toFixed(3),
      "longest ms": sorted.slice(0, 3).map((ms) => ms.toFixed(1)).join(" "),
      "over 20 ms": sorted.filter((ms) => ms > 20).length,
      "resident MB": Math.round(Deno.memoryUsage().rss / 1e6),
    };
  }
}

const KEY_LENGTH = 16;
const TYPE = new TextEncoder().encode("text/plain");
/** Encoded key, content type and value, in the layout of `value.ts`. */
const bytes = new Uint8Array(KEY_LENGTH + TYPE.length + 5 + VALUE_BYTES);
bytes.set(TYPE, KEY_LENGTH);
new DataView(bytes.buffer).setUint32(KEY_LENGTH + TYPE.length + 1, VALUE_BYTES);

function putOf(key: number, revision: number): EncodedPut {
  for (let i = KEY_LENGTH - 1; i >= 0; i--) {
    bytes[i] = 0x30 + key % 10;
    key = Math.floor(key / 10);
  }
  return {
    bytes,
    keyAt: 0,
    keyLength: KEY_LENGTH,
    typeAt: KEY_LENGTH,
    typeLength: TYPE.length,
    valueAt: KEY_LENGTH + TYPE.length,
    revision,
    createRevision: revision,
    expiresAtMs: undefined,
  };
}

const records = new Records();
let revision = 0;
const rows: Record<string, unknown>[] = [];

/** Applies `count` changes in timed steps, and calls `beside` once per step. */
function run(what: string, count: number, change: (i: number) => void, beside = () => {}): void {
  const steps = new Steps();
  for (let at = 0; at < count; at += CHANGES_A_STEP) {
    steps.measure(() => {
      records.heap.settle();
      for (let i = at; i < Math.min(count, at + CHANGES_A_STEP); i++) change(i);
      beside();
    });
  }
  rows.push(steps.row(what));
}

const anyKey = () => 2 * Math.floor(Math.random() * KEYS);

function set(key: number): void {
  const put = putOf(key, ++revision);
  records.find(put.bytes, put.keyAt, put.keyLength);
  records.setFound(put);
}

const replace = () => set(anyKey());

run("load in order", KEYS, (i) => void records.append(putOf(2 * i, ++revision)));
run("insert between", KEYS / 20, () => set(anyKey() + 1));
run("replace", KEYS / 20, replace);

const empty = new Store().freeze();
const clones = new Steps();
let frozen: StoreState = empty;
clones.measure(() => frozen = { ...empty, records: records.clone() });
const chunks = encodeSnapshot(frozen);
run("replace during a snapshot", KEYS / 20, replace, () => {
  const startedMs = threadMs();
  while (threadMs() - startedMs < SNAPSHOT_SLICE_MS && !chunks.next().done);
});
clones.measure(() => frozen.records.release());
for (let i = 0; i < 10; i++) {
  let clone: Records | undefined;
  clones.measure(() => clone = records.clone());
  clones.measure(() => clone!.release());
}
rows.push(clones.row("freeze or release"));
run("replace after the snapshot", KEYS / 20, replace);

printTable(rows);
writeJson("pauses", rows);
