// Records the log for `rejections_test.ts`, which repeats the same commands at feature levels 22 and
// 23: an increment of a collection, and prepares while the table of range locks is full. It was run
// once:
//
//   deno run -A test/formats/record_rejections.ts > test/formats/rejections_v23.jsonl

import { Buffer } from "node:buffer";
import { Level } from "../../src/base/levels.ts";
import { LOCKED_RANGES_MAX } from "../../src/base/limits.ts";
import { encodeEnvelope, txnLimits } from "../../src/store/mod.ts";
import { bareKey, Driver, imageOf, put } from "../store/support.ts";

const RANGES_PER_PREPARE = 128;

const driver = new Driver(Level.BatchedTransactions);
const hex = (bytes) => Buffer.from(bytes).toString("hex");
const print = (line) => console.log(JSON.stringify(line));
const txn = (then, compares = []) => ({
  kind: "txn",
  compares,
  then,
  else: [],
  limits: txnLimits(),
});
const allowance = { workSizeBytes: 1e6, answerSizeBytes: 1e6 };
let attempts = 0;

function apply(command, idempotency?) {
  const entry = encodeEnvelope({ timeMs: 10 * driver.index, command, idempotency });
  const { kind, succeeded } = driver.store.apply(++driver.index, entry, driver.term).result;
  print({ entry: hex(entry), kind, succeeded, hash: driver.hash() });
}

function prepare(rangeCount) {
  const attempt = { node: "n", boot: 1, number: ++attempts };
  const ranges = Array.from({ length: rangeCount }, (_, i) => {
    const key = String.fromCharCode(attempts, i);
    return { target: "range", key, end: `${key}z` };
  });
  const prepared = txn([put(`k${attempts}`)], ranges);
  apply({ kind: "prepare", attempt, participants: [1, 2], allowance, txn: prepared });
}

/** The idempotency key puts the increment's result into the state hash. */
function provokeRejections(name) {
  const increment = { kind: "increment", key: "set", amount: 1n, contentType: "" };
  apply({ ...txn([increment, put(name)]), onFailure: "continue" }, bareKey(name));
  prepare(1);
  prepare(0);
}

print({ level: Level.BatchedTransactions });
print({ image: imageOf(driver.store).map(hex) });
apply({ ...put("set", '["a"]'), contentType: "application/x-redis-set+json" });
while (attempts < LOCKED_RANGES_MAX / RANGES_PER_PREPARE) prepare(RANGES_PER_PREPARE);
provokeRejections("before");
apply({ kind: "level", level: Level.Tiering });
provokeRejections("after");
