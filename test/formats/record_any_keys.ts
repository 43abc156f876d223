// Records the fixture for `any_keys_test.ts`: a partition log of feature level 29, and a snapshot
// with write marks, a prepared attachment and a prepared range deletion. It was run once, on 0.8.0:
//
//   deno run -A test/formats/record_any_keys.ts > test/formats/any_keys_v29.jsonl

import { Buffer } from "node:buffer";
import { Level } from "../../src/base/levels.ts";
import { encodeEnvelope, txnLimits } from "../../src/store/mod.ts";
import { bareKey, Driver, imageOf, put } from "../store/support.ts";

const driver = new Driver(Level.Defaults);
const hex = (bytes) => Buffer.from(bytes).toString("hex");
const print = (line) => console.log(JSON.stringify(line));
const txn = (...then) => ({ kind: "txn", compares: [], then, else: [], limits: txnLimits() });
const attach = (key, lease) => ({ ...put(key), expiry: { kind: "lease", lease } });
const named = (suffix) => ({ ...bareKey(`b3JkZXI.${suffix}`), isNamed: true });

function apply(command, idempotency) {
  const entry = encodeEnvelope({ timeMs: 10 * driver.index, command, idempotency });
  const { kind, succeeded } = driver.store.apply(++driver.index, entry, driver.term).result;
  print({ entry: hex(entry), kind, succeeded, hash: driver.hash() });
}

print({ level: Level.Defaults });
apply(txn({ kind: "grant", key: "lease", ttlMs: 60_000 }, attach("lease", 0), attach("leased", 0)));
apply(txn(put("order1"), put("charged"), put("range1")), named(1));
const attempt = { node: "a", boot: 1, number: 1 };
apply({
  kind: "prepare",
  attempt,
  participants: [1, 2],
  allowance: { workSizeBytes: 1e6, answerSizeBytes: 1e6 },
  txn: txn(
    { kind: "get", key: "lease" },
    attach("attached", driver.store.get("leased").revision),
    { kind: "delete", key: "leased" },
    { kind: "deleteRange", start: "range", end: "rangf", isUntagged: true },
  ),
});
print({ image: imageOf(driver.store).map(hex) });

apply({ kind: "settle", attempt, commits: true });
apply(txn(put("order2"), put("charged")), named(2));
