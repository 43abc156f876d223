// Records the fixture for `leased_votes_test.ts`: a partition log of feature level 28 with prepares of
// leased keys and repeats of a named write. It was run once, on a checkout of release 059d2d42:
//
//   deno run -A test/formats/record_leased_votes.ts > test/formats/leased_votes_v28.jsonl

import { Buffer } from "node:buffer";
import { Level } from "../../src/base/levels.ts";
import { encodeEnvelope, txnLimits } from "../../src/store/mod.ts";
import { bareKey, Driver, imageOf, put } from "../store/support.ts";

const driver = new Driver(Level.OneServer);
const hex = (bytes) => Buffer.from(bytes).toString("hex");
const print = (line) => console.log(JSON.stringify(line));
const txn = (...then) => ({ kind: "txn", compares: [], then, else: [], limits: txnLimits() });

function apply(command, idempotency) {
  const entry = encodeEnvelope({ timeMs: 10 * driver.index, command, idempotency });
  const { kind, succeeded } = driver.store.apply(++driver.index, entry, driver.term).result;
  print({ entry: hex(entry), kind, succeeded, hash: driver.hash() });
}

function commit(number, ...then) {
  const attempt = { node: "a", boot: 1, number };
  const allowance = { workSizeBytes: 1e6, answerSizeBytes: 1e6 };
  apply({ kind: "prepare", attempt, participants: [1, 2], txn: txn(...then), allowance });
  apply({ kind: "settle", attempt, commits: true });
}

print({ level: Level.OneServer });
const leased = { ...put("leased"), expiry: { kind: "lease", lease: 0 } };
apply(txn({ kind: "grant", key: "name", ttlMs: 60_000 }, leased));
apply(txn(put("{order}1"), put("charged")), bareKey("b3JkZXI.1"));
print({ image: imageOf(driver.store).map(hex) });

commit(1, { kind: "delete", key: "leased" }, put("refused"));
commit(2, { kind: "get", key: "leased" }, put("guarded"));
apply(txn(put("{order}2"), put("charged")), bareKey("b3JkZXI.2"));
apply(
  txn(
    { kind: "deleteRange", start: "{order}", end: "{order}2" },
    { ...put("last"), previous: true },
  ),
);
