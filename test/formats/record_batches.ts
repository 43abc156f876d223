// Records the fixtures for `votes_test.ts` that have range locks, pinned leases and fences (level
// 20), and also tickets and batches (level 22), with a snapshot taken while they are prepared:
//
//   deno run -A test/formats/record_batches.ts 22 > test/formats/votes_v22.jsonl

import { Buffer } from "node:buffer";
import { Level } from "../../src/base/levels.ts";
import { encodeEnvelope, txnLimits } from "../../src/store/mod.ts";
import { joinMembers } from "../../src/store/txn/batch.ts";
import { bareKey, Driver, imageOf, inSession, put } from "../store/support.ts";

const level = Number(Deno.args[0]);
const driver = new Driver(level);
const hex = (bytes) => Buffer.from(bytes).toString("hex");
const print = (line) => console.log(JSON.stringify(line));
const attempt = (number) => ({ node: "n1", boot: 1, number });
const txn = (then, compares = []) => ({
  kind: "txn",
  compares,
  then,
  else: [],
  limits: txnLimits(),
});
const add = (key, by) => ({
  kind: "increment",
  key,
  amount: BigInt(by),
  min: 0n,
  contentType: "t",
});

function apply(command) {
  const entry = encodeEnvelope({ timeMs: 10 * driver.index, command });
  const { kind, succeeded } = driver.store.apply(++driver.index, entry, driver.term).result;
  print({ entry: hex(entry), kind, succeeded, hash: driver.hash() });
}

function prepare(number, fields, participants = [1, 2]) {
  const allowance = { workSizeBytes: 1e6, answerSizeBytes: 1e6 };
  const ticket = level >= Level.BatchedTransactions ? 1000 + number : undefined;
  apply({ kind: "prepare", attempt: attempt(number), participants, allowance, ticket, ...fields });
}

const commit = (number, fields = {}) =>
  apply({ kind: "settle", attempt: attempt(number), commits: true, ...fields });

print({ level });
const leased = { ...put("lock"), expiry: { kind: "lease", lease: 0 } };
apply(txn([{ kind: "grant", key: "lock", ttlMs: 50 }, leased]));
prepare(1, { txn: txn([put("guarded")], [{ target: "lease", key: "lock", lease: 1 }]) });
prepare(2, { txn: txn([put("ticket/1")], [{ target: "range", key: "ticket/", end: "ticket0" }]) });
prepare(3, { txn: txn([put("balance", "90")]) }, [1, 2, 3]);
apply({ kind: "abandon", partition: 3 });
if (level >= Level.BatchedTransactions) {
  const members = [
    { txn: txn([add("stock", 2)]), idempotency: { ...inSession(1, 1), owner: "12345678" } },
    { txn: { ...txn([add("stock", -5), add("stock", -1)]), onFailure: "continue" } },
    { txn: txn([add("stock", -1)], [{ target: "exists", key: "closed", exists: false }]) },
  ];
  const objected = [
    { txn: txn([add("stock", -1)]) },
    {
      txn: txn([], [{ target: "exists", key: "closed", exists: true }]),
      idempotency: bareKey("r"),
    },
  ];
  prepare(4, joinMembers([...members, ...objected], txnLimits()));
  prepare(5, joinMembers(members, txnLimits()));
  commit(5);
  prepare(6, joinMembers([{ ...members[0], idempotency: bareKey("s") }, members[2]], txnLimits()));
}
print({ image: imageOf(driver.store).map(hex) });
apply(put("ticket/2"));
apply({ kind: "ask", attempt: attempt(3), lost: [3] });
for (const number of [1, 2, 3, 6]) commit(number);
commit(3, { overridesFence: true });
apply(put("ticket/2"));
