// Records the fixture for `revisions_test.ts`: a partition log that goes from feature level 18 to 19
// and gets a revision floor. It was run once:
//
//   deno run -A test/formats/record_revisions.ts > test/formats/revisions_v19.jsonl

import { Buffer } from "node:buffer";
import { Level } from "../../src/base/levels.ts";
import { encodeEnvelope } from "../../src/store/mod.ts";
import { bareKey, Driver, imageOf, put } from "../store/support.ts";

const driver = new Driver(Level.Owners);
const hex = (bytes) => Buffer.from(bytes).toString("hex");
const print = (line) => console.log(JSON.stringify(line));
const txn = (...then) => ({ kind: "txn", compares: [], then, else: [] });
const stamped = (value) => ({ ...put("", value), kind: "putStamped", prefix: "{q}", suffix: "" });

function apply(command, idempotency?) {
  const entry = encodeEnvelope({ timeMs: 10 * driver.index, command, idempotency });
  const { kind, succeeded } = driver.store.apply(++driver.index, entry, driver.term).result;
  print({ entry: hex(entry), kind, succeeded, hash: driver.hash() });
}

print({ level: Level.Owners });
apply(txn(stamped("replaced"), stamped("level 18")));
apply({ kind: "level", level: Level.RevisionFloor });
apply(txn(stamped("rejected"), stamped("rejected")), bareKey("twice"));
apply({ kind: "raiseRevisions", floor: 2 ** 40 });
apply(txn({ kind: "grant", key: "{q}", ttlMs: 1e6 }, stamped("above the floor")));
print({ image: imageOf(driver.store).map(hex) });
apply(txn(stamped("rejected"), stamped("rejected")), bareKey("twice"));
apply({ kind: "raiseRevisions", floor: 5 });
apply(txn(stamped("after the snapshot")));
