// Records the fixture for `votes_test.ts`: a partition log of two-phase commits, with a snapshot
// taken while transactions are prepared. Run it once per feature level that changes these formats:
//
//   deno run -A test/formats/record_votes.ts > test/formats/votes_v16.jsonl

import { Buffer } from "node:buffer";
import { NEWEST_LEVEL } from "../../src/base/levels.ts";
import { encodeEnvelope, txnLimits } from "../../src/store/mod.ts";
import { bareKey, Driver, imageOf, put } from "../store/support.ts";

const driver = new Driver(NEWEST_LEVEL);
const hex = (bytes) => Buffer.from(bytes).toString("hex");
const print = (line) => console.log(JSON.stringify(line));
const attempt = (number) => ({ node: "n1", boot: 1, number });

function apply(command, idempotency?) {
  const entry = encodeEnvelope({ timeMs: 10 * driver.index, command, idempotency });
  const { result } = driver.store.apply(++driver.index, entry, driver.term);
  const { kind, succeeded } = result;
  print({ entry: hex(entry), kind, succeeded, hash: driver.hash() });
}

function prepare(number, request, compares, then, responseSizeBytes = 1e6) {
  const txn = { kind: "txn", compares, then, else: [], limits: txnLimits() };
  const allowance = { workSizeBytes: 1e6, answerSizeBytes: responseSizeBytes };
  const command = { kind: "prepare", attempt: attempt(number), participants: [1, 2], txn };
  apply({ ...command, allowance }, bareKey(request));
}

print({ level: NEWEST_LEVEL });
apply(put("text", "abc"));
apply(put("read", "abc"));
const absent = [{ target: "absentSince", key: "watched", revision: driver.index }];
prepare(1, "watching", absent, [put("balance", "90")]);
prepare(2, "only watching", absent, []);
prepare(3, "failing", [], [{ kind: "increment", key: "text", amount: 1n, contentType: "t" }]);
prepare(4, "reading", [], [{ kind: "get", key: "read" }], 1);
apply(put("other"));
apply({ kind: "trimHistory", sizeBytes: 0, limit: 100 });
prepare(5, "only watching", absent, []);
print({ image: imageOf(driver.store).map(hex) });
for (const number of [1, 2, 3, 4]) apply({ kind: "ask", attempt: attempt(number) });
for (const number of [1, 2, 3, 4]) {
  apply({ kind: "settle", attempt: attempt(number), commits: true });
}
