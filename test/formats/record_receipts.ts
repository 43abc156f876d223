// Records the fixture for `receipts_test.ts`: a partition log with the receipts of feature level 28,
// and a snapshot taken while one of them is prepared. It was run once, on version 0.7.0:
//
//   deno run -A test/formats/record_receipts.ts > test/formats/receipts_v28.jsonl

import { Buffer } from "node:buffer";
import { Level } from "../../src/base/levels.ts";
import { encodeEnvelope, txnLimits } from "../../src/store/mod.ts";
import { Driver, imageOf, put } from "../store/support.ts";

const driver = new Driver(Level.OneServer);
const hex = (bytes) => Buffer.from(bytes).toString("hex");
const print = (line) => console.log(JSON.stringify(line));
const attempt = { node: "n1", boot: 1, number: 1 };
const txn = (compares, then) => ({ kind: "txn", compares, then, else: [], limits: txnLimits() });
const requestOf = (sequence) => ({ sessionId: "ab".repeat(16), sequence, acknowledgedThrough: 0 });

function apply(command) {
  const entry = encodeEnvelope({ timeMs: 10 * driver.index, command });
  const { kind, succeeded } = driver.store.apply(++driver.index, entry, driver.term).result;
  print({ entry: hex(entry), kind, succeeded, hash: driver.hash() });
}

function writeOnce(key, sequence) {
  const request = requestOf(sequence);
  return txn(
    [{ target: "unanswered", key, request }],
    [put(key), { kind: "receipt", key, request, response: `wrote ${key}`, numberCount: 2 }],
  );
}

print({ level: Level.OneServer });
apply(writeOnce("committed", 1));
apply(txn([], [{ kind: "receipt", key: "voided", request: requestOf(2) }]));
const allowance = { workSizeBytes: 1e6, answerSizeBytes: 1e6 };
apply({ kind: "prepare", attempt, participants: [1, 2], allowance, txn: writeOnce("prepared", 3) });
print({ image: imageOf(driver.store).map(hex) });

apply(txn([], [{ kind: "receipt", key: "prepared", request: requestOf(3) }]));
apply({ kind: "settle", attempt, commits: true });
apply(writeOnce("repeated", 1));
apply(writeOnce("voided", 2));
apply(txn([], [{ kind: "receipt", key: "committed", numberCount: 1 }]));
