// Records the fixture for `events_test.ts`: a partition log with the keyspace events of feature
// level 31, and a snapshot taken while one of them is prepared. It was run once, on version 0.11.0:
//
//   deno run -A test/formats/record_events.ts > test/formats/events_v31.jsonl

import { Buffer } from "node:buffer";
import { Level } from "../../src/base/levels.ts";
import {
  encodeConditionalEvents,
  encodeEvents,
  EVENT_CLASSES,
} from "../../src/redis_data/events.ts";
import { encodeEnvelope, txnLimits } from "../../src/store/mod.ts";
import { Driver, imageOf, put } from "../store/support.ts";

const driver = new Driver(Level.Events);
const hex = (bytes) => Buffer.from(bytes).toString("hex");
const print = (line) => console.log(JSON.stringify(line));
const attempt = { node: "n1", boot: 1, number: 1 };
const txn = (...then) => ({ kind: "txn", compares: [], then, else: [], limits: txnLimits() });
const carrying = (operation, ...events) => ({
  ...operation,
  redisEvents: encodeEvents(operation.key, events.map(([name, key]) => ({ name, key }))),
});

function apply(command) {
  const entry = encodeEnvelope({ timeMs: 10 * driver.index, command });
  const { kind, succeeded } = driver.store.apply(++driver.index, entry, driver.term).result;
  print({ entry: hex(entry), kind, succeeded, hash: driver.hash() });
}

print({ level: Level.Events });
apply(txn(carrying(put("all"), ...Object.keys(EVENT_CLASSES).map((name) => [name, "all"]))));
apply(txn(carrying(put("a")), carrying(put("b"), ["lpop", "a"], ["srem", "b"]), put("c")));
const allowance = { workSizeBytes: 1e6, answerSizeBytes: 1e6 };
const prepared = txn(carrying(put("prepared"), ["hdel", "prepared"]));
apply({ kind: "prepare", attempt, participants: [1, 2], allowance, txn: prepared });
print({ image: imageOf(driver.store).map(hex) });

apply({ kind: "settle", attempt, commits: true });
const redisEvents = encodeConditionalEvents("expire");
apply(txn({ kind: "touch", key: "a", expiry: { kind: "after", ttlMs: 1e9 }, redisEvents }));
apply(txn({ kind: "touch", key: "b", expiry: { kind: "at", timeMs: 0 }, redisEvents }));
apply(
  txn(carrying({ kind: "move", key: "d", from: "c" }, ["rename_from", "c"], ["rename_to", "d"])),
);
