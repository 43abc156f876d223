// Tests the distributed counter.

import { assertEquals } from "@std/assert";
import { Counter } from "../../../src/client/coordination/counter.ts";
import { FakeCluster } from "../fake_cluster.ts";
import { PATIENT, scripted } from "./support.ts";

Deno.test("a counter starts at zero, adds and resets", async () => {
  await using kv = await new FakeCluster(1).connect(PATIENT);
  const counter = kv.counter("hits");
  assertEquals([await counter.value(), await counter.add(), await counter.add(4)], [0n, 1n, 5n]);
  assertEquals([counter.key, await counter.value()], ["hits", 5n]);
  await counter.reset();
  assertEquals(await counter.value(), 0n);
});

Deno.test("add() returns its own result, and reads the counter only after a conflict", async () => {
  const increment = scripted({ ok: true, value: 3n }, { ok: false });
  const get = scripted({ value: "9007199254740993" });
  const counter = new Counter({ increment, get }, "n");
  assertEquals([await counter.add(), await counter.add(2, { timeoutMs: 9 })], [3n, 2n ** 53n + 1n]);
  assertEquals(increment.calls, [["n", 1, {}], ["n", 2, { timeoutMs: 9 }]]);
  assertEquals(get.calls, [["n", { timeoutMs: 9, json: "text" }]]);
});
