// Records the log for `tiering_test.ts`, which goes from feature level 22 to 23, is marked as
// tiered, and thus gains the limit on value reads. It was run once:
//
//   deno run -A test/formats/record_read_limit.ts > test/formats/read_limit_v23.jsonl

import { Buffer } from "node:buffer";
import { Level } from "../../src/base/levels.ts";
import { encodeEnvelope, txnLimits } from "../../src/store/mod.ts";
import { bareKey, Driver, imageOf, put } from "../store/support.ts";

const driver = new Driver(Level.BatchedTransactions);
const hex = (bytes) => Buffer.from(bytes).toString("hex");
const print = (line) => console.log(JSON.stringify(line));
const txn = (then) => ({ kind: "txn", compares: [], then, else: [], limits: txnLimits() });
/** Touches a value of 1 MiB `count` times. The condition fails, so the state stays small. */
const touches = (count) =>
  txn(Array(count).fill({ kind: "touch", key: "k", expiry: { kind: "none" }, has: "expiry" }));
const grow = txn([{ ...put("k"), kind: "splice", offset: 2 ** 20 - 1, bytes: Uint8Array.of(1) }]);
const attempt = { node: "n", boot: 1, number: 1 };
const allowance = { workSizeBytes: 1e6, answerSizeBytes: 1e6 };

function apply(command, idempotency?) {
  const entry = encodeEnvelope({ timeMs: 10 * driver.index, command, idempotency });
  const { kind, succeeded } = driver.store.apply(++driver.index, entry, driver.term).result;
  print({ entry: hex(entry), kind, succeeded, hash: driver.hash() });
}

print({ level: Level.BatchedTransactions });
print({ image: imageOf(driver.store).map(hex) });
apply(grow);
apply(touches(33));
apply({ kind: "level", level: Level.Tiering });
apply(touches(33));
apply({ kind: "markTiered" });
apply(touches(32));
apply(touches(33), bareKey("rejected"));
apply({ kind: "prepare", attempt, participants: [1, 2], allowance, txn: touches(33) });
apply({ kind: "settle", attempt, commits: true });
