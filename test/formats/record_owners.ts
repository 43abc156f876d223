// Records the fixture for `owners_test.ts`: a partition log that goes from feature level 16 to 18
// and repeats the same requests at each level. It was run once:
//
//   deno run -A test/formats/record_owners.ts > test/formats/owners_v18.jsonl

import { Buffer } from "node:buffer";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { Level } from "../../src/base/levels.ts";
import { editsFromJson, encodeEnvelope } from "../../src/store/mod.ts";
import { bareKey, Driver, imageOf, inSession, put } from "../store/support.ts";

const driver = new Driver(Level.BindingVotes);
const hex = (bytes) => Buffer.from(bytes).toString("hex");
const print = (line) => console.log(JSON.stringify(line));
const txn = (compares, then, caller?) => ({ kind: "txn", compares, then, else: [], caller });

function apply(command, idempotency?) {
  const entry = encodeEnvelope({ timeMs: 10 * driver.index, command, idempotency });
  const { result } = driver.store.apply(++driver.index, entry, driver.term);
  const { kind, succeeded } = result;
  print({ entry: hex(entry), kind, succeeded, hash: driver.hash() });
  return result;
}

function round(number: number): void {
  const same = [{ target: "value", key: "list", operator: "=", value: utf8Bytes('["x"]') }];
  const add = (key) => ({ kind: "increment", key, amount: 1n, contentType: "text/plain" });
  apply(txn(same, [put("compared")]));
  apply(txn(same, [add("comparisons")]));
  apply(txn([], [{ kind: "get", key: "list" }, add("reads")]), bareKey(`read ${number}`));
  for (const owner of ["aaaaaaaa", "bbbbbbbb"]) {
    apply(txn([], [add("by key")]), { ...bareKey(`key ${number}`), owner });
    apply(txn([], [add("by session")]), { ...inSession(number, 1), owner });
  }
  const grant = { kind: "grant", key: "a/", ttlMs: 1e6 };
  const { revision: lease } = apply(txn([], [grant], { owner: "aaaaaaaa" }));
  const attach = { ...put(`b/${number}`), expiry: { kind: "lease", lease } };
  for (const prefix of ["b/", "a/"]) {
    apply(txn([], [attach], { owner: "bbbbbbbb", prefixes: [prefix] }));
  }
}

print({ level: Level.BindingVotes });
const contentType = "application/x-redis-list+json";
const { edits } = editsFromJson(contentType, '["x"]', true)!;
const isNew = [{ target: "revision", key: "list", operator: "=", revision: 0 }];
apply(txn(isNew, [{ kind: "edit", key: "list", contentType, isNew: true, edits }]));
round(1);
apply({ kind: "level", level: Level.CollectionDocuments });
round(2);
apply({ kind: "level", level: Level.Owners });
round(3);
print({ image: imageOf(driver.store).map(hex) });
// Retry requests from before and after the `Owners` level.
round(2);
round(3);
