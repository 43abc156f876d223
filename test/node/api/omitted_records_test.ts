// Tests the restoration of records that a replayed result omits.

import { assertEquals } from "@std/assert";
import { restoreOmitted } from "../../../src/node/api/omitted_records.ts";
import { WHOLE_REVISION } from "../../../src/store/mod.ts";
import { failureOf } from "../../http/fake_node.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { asyncSpy, get, record } from "../../redis/doubles.ts";

const omittedAt = (revision: number) => ({ kind: "get", revision, omitted: true });
const putAt = (revision: number, value: string) => ({ kind: "put", revision, value });

function createPage(revision: number, subIndex: number, ...events: unknown[]) {
  return { ok: true, events, position: { revision, subIndex } };
}

/** Restores the results of a transaction on "k" at revision 9, and returns the values read. */
async function restore(results, current, ...pages: unknown[]) {
  const clock = new VirtualClock({ runsDeferred: true, skipsUpToMs: 10 });
  const history = asyncSpy(...pages);
  const readMany = asyncSpy(current?.ok === false ? current : { ok: true, records: [current] });
  const service = { readMany, events: (_, position) => ({ result: history(position) }) };
  const options = { service, clock, timeoutMs: 30, forward: "never" };
  const restored = await restoreOmitted(options, 7, results.map(() => get()), {
    results,
    appliedIndex: 9,
  });
  assertEquals(readMany.calls[0][2].forward, "forward");
  const values = restored.filter(({ kind }) => kind === "get").map((one) =>
    one.omitted ? "omitted" : one.record?.value
  );
  return { values, polls: history.calls.flat(), waitedMs: clock.nowMs };
}

Deno.test("a record that is still current is restored without the history", async () => {
  const expected = { values: ["abc"], polls: [], waitedMs: 0 };
  assertEquals(await restore([omittedAt(5)], record("k", { revision: 5 })), expected);
  assertEquals(await restore([putAt(9, ""), omittedAt(9)], record("k", { revision: 9 })), expected);
});

Deno.test("a replaced record is the last put of its revision, which is looked up once", async () => {
  const events = [putAt(5, "a"), putAt(5, "b"), { kind: "delete", revision: 5 }, putAt(6, "c")];
  for (const current of [record("k", { revision: 6 }), undefined, failureOf("timeout")]) {
    assertEquals(
      await restore([omittedAt(5), omittedAt(5)], current, createPage(6, 0, ...events)),
      {
        values: ["b", "b"],
        polls: [{ revision: 4, subIndex: WHOLE_REVISION }],
        waitedMs: 0,
      },
    );
  }
});

Deno.test("a read between the transaction's own writes gets the version before it", async () => {
  const results = [
    { kind: "get", revision: 0 },
    putAt(9, ""),
    { kind: "delete", deleted: true, revision: 9 },
    { kind: "failed" },
    putAt(9, ""),
    { kind: "skipped", revision: 9 },
    omittedAt(9),
    putAt(9, ""),
    omittedAt(9),
  ];
  const page = createPage(9, WHOLE_REVISION, putAt(9, "a"), putAt(9, "b"), putAt(9, "c"));
  assertEquals((await restore(results, record("k", { revision: 9 }), page)).values, [
    undefined,
    "b",
    "abc",
  ]);
});

Deno.test("the history is paged within a revision, and polled while its replica is behind", async () => {
  const start = { revision: 4, subIndex: WHOLE_REVISION };
  const pages = [
    createPage(4, WHOLE_REVISION),
    createPage(4, 0),
    createPage(5, 0, putAt(5, "a")),
    createPage(5, WHOLE_REVISION, putAt(5, "b")),
  ];
  assertEquals(await restore([omittedAt(5)], undefined, ...pages), {
    values: ["b"],
    polls: [start, start, start, { revision: 5, subIndex: 0 }],
    waitedMs: 20,
  });
});

Deno.test("a record stays omitted if the history fails, or makes no progress until the deadline", async () => {
  const partial = createPage(5, 0, putAt(5, "a"));
  for (
    const [page, pollCount, expectedMs] of [
      [failureOf("history-gone"), 2, 0],
      [createPage(5, 0), 4, 30],
    ]
  ) {
    const { values, polls, waitedMs } = await restore([omittedAt(5)], undefined, partial, page);
    assertEquals([values, polls.length, waitedMs], [["omitted"], pollCount, expectedMs]);
  }
});
