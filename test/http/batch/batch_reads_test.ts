// Tests the windows in which a batch reads its keys, and the release of their records.

import { assertEquals } from "@std/assert";
import { BatchReads } from "../../../src/http/batch/batch_reads.ts";
import {
  assertRows,
  createFailure,
  createRecord,
  createService,
  FORWARD,
} from "../unit_fixtures.ts";

/** `fail(keys)` may return the failure of a read. `held()` lists the unreleased reads. */
function setUp(keys, fail = () => undefined) {
  const held = new Set();
  const find = (key) => key === "absent" ? undefined : createRecord(key, "12345");
  const service = createService({
    read: (key) => Promise.resolve(fail([key]) ?? { ok: true, record: find(key) }),
    readMany(_partition, { keys }) {
      const failure = fail(keys);
      if (failure !== undefined) return Promise.resolve(failure);
      const release = () => held.delete(keys);
      held.add(keys);
      const records = keys.map(find);
      return Promise.resolve({ ok: true, appliedIndex: 9, timeMs: 4, records, release });
    },
  });
  const onFault = ({ message }) => createFailure(message);
  const reads = new BatchReads(service, FORWARD, keys, onFault);
  return { reads, service, held: () => [...held].map((keys) => keys.join("")) };
}

const describe = (responses) => responses?.map(({ record, code }) => code ?? record?.key).join();

Deno.test("values that expand beyond the size are released and not returned", () =>
  assertRows(async (sizeBytesMax) => {
    const { reads, held } = setUp(["a", "b"]);
    return [describe(await reads.readAll(sizeBytesMax)), held()];
  }, [[10, ["a,b", ["ab"]]], [9, [undefined, []]]]));

Deno.test("a failure affects one partition, unless a smaller read may avoid it", () =>
  assertRows(async (fail) => {
    const { reads, held } = setUp(["a", "far", "b"], ([key]) => key === "a" ? fail() : undefined);
    return [describe(await reads.readAll(100)), held()];
  }, [
    [() => createFailure("no-leader"), ["no-leader,far,no-leader", ["far"]]],
    [() => Promise.reject(new Error("fault")), ["fault,far,fault", ["far"]]],
    ...["read-too-large", "value-damaged"]
      .map((code) => [() => createFailure(code), [undefined, []]]),
  ]));

Deno.test("a window halves until it fits, then doubles and frees the last one", async () => {
  const fail = (keys) =>
    keys.includes("a") && keys.length > 1 ? createFailure("read-too-large") : undefined;
  const { reads, held } = setUp([..."abcdefgh"], fail);
  const windows = [];
  for (let i = 0; i < 4; i++) windows.push([describe(await reads.next(100)), ...held()]);
  assertEquals(windows, [["a"], ["b,c", "bc"], ["d,e,f,g", "defg"], ["h"]]);
});

Deno.test("a read that completes after the end is released at once", async () => {
  const { reads, held } = setUp(["a", "b"]);
  const reading = reads.next(100);
  reads.end();
  await reading;
  assertEquals(held(), []);
});
