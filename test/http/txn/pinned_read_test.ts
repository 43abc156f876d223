// Tests a read-only transaction on a snapshot.

import { assertEquals } from "@std/assert";
import { READ_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { readPinned } from "../../../src/http/txn/pinned_read.ts";
import { createFailure, createRecord, createService, FORWARD } from "../unit_fixtures.ts";

const COMMAND = {
  compares: [],
  then: ["a", "far", "absent"].map((key) => ({ kind: "get", key })),
  else: [],
};

function readMany(partition, { keys }) {
  const records = keys.map((key) => key === "absent" ? undefined : createRecord(key));
  return { ok: true, partition, appliedIndex: partition + 10, timeMs: partition + 20, records };
}

Deno.test("each partition is read once, and the results are in request order", async () => {
  const service = createService({ readMany });
  const results = [
    { kind: "get", revision: 5, record: createRecord("a") },
    { kind: "get", revision: 5, record: createRecord("far") },
    { kind: "get", revision: 0, record: undefined },
  ];
  assertEquals(await readPinned(service, COMMAND, "s", FORWARD), {
    ok: true,
    result: { kind: "txn", succeeded: true, revision: 0, results },
    replayed: false,
    applied: new Map([[1, 11], [2, 12]]),
    timeMs: 21,
  });
  const query = { ranges: [], snapshotId: "s", sizeBytesMax: READ_SIZE_BYTES_MAX / 2 };
  assertEquals(service.calls, [
    ["readMany", 1, { keys: ["a", "absent"], ...query }, FORWARD],
    ["readMany", 2, { keys: ["far"], ...query }, FORWARD],
  ]);
});

Deno.test("the failure of any partition fails the read", async () => {
  const failure = createFailure("history-gone");
  const service = createService({
    readMany: (partition, query) => partition === 2 ? failure : readMany(partition, query),
  });
  assertEquals(await readPinned(service, COMMAND, "s", FORWARD), failure);
});
