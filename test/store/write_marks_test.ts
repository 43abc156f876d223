// Tests that a named transaction writes no key twice (invariant: once-per-key).

import { assertEquals } from "@std/assert";
import { Feature } from "../../src/base/levels.ts";
import { IDEMPOTENCY_RETENTION_MS } from "../../src/base/limits.ts";
import { txnLimits } from "../../src/store/mod.ts";
import { joinMembers } from "../../src/store/txn/batch.ts";
import { bareKey, Driver, put } from "./support.ts";

const REUSED = "idempotency-key-reused";
const named = (key, more) => ({ ...bareKey(key), isNamed: true, ...more });
const txn = (then, compares = []) => ({ kind: "txn", compares, then, else: [] });
const CHARGE = txn([put("charged")]);

function setUp(level = Feature.writeMarks) {
  const driver = new Driver(level);
  const run = (command, identity) => driver.apply(command, driver.timeMs, identity).result.kind;
  run(txn([put("order/1"), put("charged"), { kind: "get", key: "read" }]), named("order.1"));
  return { driver, run };
}

Deno.test("a name cannot write a key again until its result expires, also after a snapshot", () => {
  const { driver, run } = setUp();
  driver.reload();
  driver.advance(IDEMPOTENCY_RETENTION_MS - 1);
  assertEquals(run(CHARGE, named("order.2")), REUSED);
  driver.advance(IDEMPOTENCY_RETENTION_MS);
  assertEquals(driver.store.freeze().idempotencyTable.sizeBytes, 0);
  assertEquals([run(CHARGE, named("order.2")), run(CHARGE, named("order.3"))], ["txn", REUSED]);
});

Deno.test("other keys, names, owners and plain idempotency keys are unaffected", () => {
  const { run } = setUp();
  const exists = (key) => [{ target: "exists", key, exists: true }];
  const writes = [
    [txn([put("read")], exists("missing")), named("order.2")],
    [txn([put("read")], exists("charged")), named("order.3")],
    [CHARGE, named("other.1")],
    [CHARGE, named("order.4", { owner: "somebody" })],
    [CHARGE, bareKey("order.5")],
  ];
  for (const write of writes) assertEquals(run(...write), "txn", write[1].key);
  assertEquals(setUp(Feature.writeMarks - 1).run(CHARGE, named("order.2")), "txn");
});

Deno.test("a batch admits only one member that writes a key under a name", () => {
  const members = [["new.1", "a"], ["new.2", "a"], ["new.3", "b"], ["order.2", "charged"]]
    .map(([name, key]) => ({ idempotency: named(name), txn: txn([put(key)]) }));
  const { result } = setUp().driver.apply({
    kind: "prepare",
    attempt: { node: "a", boot: 1, number: 1 },
    participants: [1, 2],
    allowance: { workSizeBytes: 1e6, answerSizeBytes: 1e6 },
    ticket: 1,
    ...joinMembers(members, txnLimits()),
  });
  assertEquals(result.verdicts, ["accepted", "deferred", "accepted", "alone"]);
});
