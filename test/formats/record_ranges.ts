// Records the fixture for `ranges_test.ts`: a partition log with the entries that feature level 26
// added, and a snapshot taken while some of them are prepared. It was run once, on release e241b58c:
//
//   deno run -A test/formats/record_ranges.ts > test/formats/ranges_v26.jsonl

import { Buffer } from "node:buffer";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { REDIS_TEXT_TYPE, TEXT_TYPE } from "../../src/base/content_type.ts";
import { Level } from "../../src/base/levels.ts";
import { editsFromJson, encodeEnvelope, txnLimits } from "../../src/store/mod.ts";
import { Driver, imageOf, put } from "../store/support.ts";

const driver = new Driver(Level.Unattended);
const hex = (bytes) => Buffer.from(bytes).toString("hex");
const print = (line) => console.log(JSON.stringify(line));
const attempt = (number) => ({ node: "n1", boot: 1, number });
const txn = (compares, then) => ({ kind: "txn", compares, then, else: [], limits: txnLimits() });
const unchanged = (prefix, since) => (
  { target: "range", key: `${prefix}/`, end: `${prefix}0`, since }
);

function apply(command) {
  const entry = encodeEnvelope({ timeMs: 10 * driver.index, command });
  const { result } = driver.store.apply(++driver.index, entry, driver.term);
  const { kind, succeeded } = result;
  print({ entry: hex(entry), kind, succeeded, hash: driver.hash() });
  return result;
}

function prepare(number, compares, then): void {
  const allowance = { workSizeBytes: 1e6, answerSizeBytes: 1e6 };
  const command = { kind: "prepare", attempt: attempt(number), participants: [1, 2], allowance };
  apply({ ...command, txn: txn(compares, then) });
}

function evict(key, epoch): void {
  apply({ kind: "evict", victims: [{ key, revision: driver.store.get(key).revision }], epoch });
}

function append(key, contentType): void {
  apply(txn([], [{ kind: "append", key, bytes: utf8Bytes("+"), contentType }]));
}

print({ level: Level.Unattended });
const { revision } = apply(put("quiet/1"));
apply(put("busy/1"));
apply(txn([unchanged("quiet", revision)], [put("quiet range")]));
apply(txn([unchanged("busy", revision)], [put("busy range")]));

const contentType = "application/x-redis-list+json";
const items = JSON.stringify(Array.from({ length: 200 }, (_, i) => "item ".repeat(9) + i));
const { edits } = editsFromJson(contentType, items, true)!;
const isNew = [{ target: "revision", key: "list", operator: "=", revision: 0 }];
apply(txn(isNew, [{ kind: "edit", key: "list", contentType, isNew: true, edits }]));
prepare(1, [], [{ kind: "move", key: "moved", from: "list" }]);
prepare(2, [unchanged("quiet", revision)], [put("prepared range")]);

for (const key of ["marked", "unmarked"]) apply({ ...put(key), contentType: REDIS_TEXT_TYPE });
for (const key of ["evicted", "fenced"]) apply(put(key));
apply({ kind: "fenceEviction", epoch: 7 });
print({ image: imageOf(driver.store).map(hex) });

for (const number of [1, 2]) apply({ kind: "settle", attempt: attempt(number), commits: true });
append("marked", REDIS_TEXT_TYPE);
append("unmarked", TEXT_TYPE);
evict("evicted", 7);
evict("fenced", 6);
apply(txn([unchanged("busy", revision)], [put("busy range")]));
