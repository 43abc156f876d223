// Tests the server-side lock recipe on a scripted queue, in which the waiter's token is 20.

import { assertEquals } from "@std/assert";
import { LockService } from "../../../src/http/coordination/lock_service.ts";
import { countedSignal, observe } from "../../client/stubs.ts";
import { flush } from "../../support/virtual_clock.ts";
import { failureOf } from "../fake_node.ts";
import { entryOf, PREFIX, QueueNode, written } from "./support.ts";

const HELD = { kind: "held", token: 20, ttlMs: 900 };
const HOLDER = { record: entryOf(10), timeMs: 100 };
const DOWN = failureOf("no-leader");
const FORBIDDEN = failureOf("forbidden");

function setUp(...tokens) {
  const node = new QueueNode(...tokens);
  const { signal, abort, listeners } = countedSignal();
  const scope = { checkKey() {}, exemptFromRevocation() {} };
  const locks = new LockService(node, node.clock, scope);
  const options = { client: { signal } };
  const waiter = { prefix: PREFIX, token: 20, options };
  const started = async (promise) => {
    const state = observe(promise);
    await node.clock.advance();
    return state;
  };
  const request = { value: "v", ttlMs: 900 };
  const acquire = (waitMs) =>
    started(locks.acquire(PREFIX, { ...request, waitMs }, undefined, options));
  return { node, clock: node.clock, locks, scope, waiter, abort, listeners, started, acquire };
}

Deno.test("a write that creates no entry is reported as it is, or with the holder", async () => {
  const [rejected, unmet] = [written({ kind: "txn-failed" }), written({ succeeded: false })];
  const rows = [
    [DOWN, [10], [], DOWN],
    [rejected, [10], [], { kind: "refused", response: rejected }],
    [unmet, [10], [], { kind: "locked", holder: HOLDER }],
    [unmet, [], [], { kind: "locked", holder: undefined }],
    [unmet, [10], [DOWN], DOWN],
  ];
  for (const [response, tokens, scanPage, expected] of rows) {
    const { node, acquire } = setUp(...tokens);
    Object.assign(node.scripts, { write: [response], scanPage });
    assertEquals([(await acquire(0)).value, node.operations], [expected, "grant"]);
  }
});

Deno.test("a replayed grant is renewed before it counts as held", async () => {
  const lost = { kind: "lost" };
  for (
    const [renewal, expected] of [
      [{}, HELD],
      [{ succeeded: false }, lost],
      [{ kind: "txn-failed" }, lost],
    ]
  ) {
    const { node, acquire } = setUp(20);
    node.scripts.write.push(written({}, true), written(renewal));
    assertEquals([(await acquire(0)).value, node.operations], [expected, "grant,renew"]);
  }
});

Deno.test("a waiter is renewed three times per TTL, and is told the TTL that remains", async () => {
  const { node, clock, acquire } = setUp(10, 20);
  const acquired = await acquire(5000);
  for (
    const [elapsedMs, operations] of [
      [299, "grant"],
      [1, "grant,renew"],
      [299, "grant,renew"],
      [1, "grant,renew,renew"],
    ]
  ) {
    await clock.advance(elapsedMs);
    assertEquals(node.operations, operations);
  }
  await clock.advance(50);
  await node.change(20);
  assertEquals(
    [acquired.value, node.writes[1].options.client],
    [{ ...HELD, ttlMs: 843 }, undefined],
  );
});

Deno.test("a wait that times out leaves the queue, and then reports the holder", async () => {
  const { node, clock, acquire } = setUp(10, 20);
  const acquired = await acquire(100);
  await clock.advance(99);
  assertEquals(acquired.isDone, false);
  await clock.advance(1);
  assertEquals(
    [acquired.value, node.operations],
    [{ kind: "locked", holder: HOLDER }, "grant,drop"],
  );
});

Deno.test("a failure after the grant has an unknown outcome, and a revoked waiter is removed", async () => {
  const rows = [
    [100, { write: [undefined, DOWN] }, "grant,drop"],
    [5000, { write: [undefined, DOWN] }, "grant,renew"],
    [5000, { write: [undefined, FORBIDDEN] }, "grant,renew,drop"],
    [5000, { scanPage: [DOWN] }, "grant"],
    [5000, { scanPage: [undefined, FORBIDDEN] }, "grant,drop"],
  ];
  for (const [waitMs, scripts, operations] of rows) {
    const { node, clock, acquire } = setUp(10, 20);
    Object.assign(node.scripts, scripts);
    const acquired = await acquire(waitMs);
    await clock.advance(300);
    assertEquals([acquired.value.outcome, node.operations], ["unknown", operations]);
  }
});

Deno.test("a waiter whose entry disappears has lost its place", async () => {
  const { node, acquire } = setUp(10, 20);
  const acquired = await acquire(5000);
  await node.change(10);
  assertEquals([acquired.value, node.operations], [{ kind: "lost" }, "grant"]);
});

Deno.test("a disconnect removes a waiter, but not the head", async () => {
  for (const isAtHead of [false, true]) {
    const { node, clock, acquire, abort } = setUp(10, 20);
    const acquired = await acquire(5000);
    if (isAtHead) node.entries.shift();
    abort();
    await clock.advance();
    assertEquals([acquired.value.ok, node.operations], [false, isAtHead ? "grant" : "grant,drop"]);
  }
});

Deno.test("the head stays when the token of its request is revoked", async () => {
  const { node, locks, waiter } = setUp(20);
  node.scripts.scanPage.push(FORBIDDEN);
  assertEquals([await locks.turnOrLeave(waiter, 100), node.writes], [FORBIDDEN, []]);
});

Deno.test("a waiter that reaches the head while it is being removed gets the lock", async () => {
  const { node, clock, acquire } = setUp(10, 20);
  const removal = Promise.withResolvers();
  node.scripts.write.push(undefined, removal.promise);
  const acquired = await acquire(100);
  await clock.advance(100);
  node.entries.shift();
  removal.resolve(written({ succeeded: false }));
  await clock.advance();
  assertEquals(acquired.value.kind, "held");
});

Deno.test("a waiter that is removed between two pages of its search is not the head", async () => {
  const { node, locks, waiter } = setUp(20);
  for (let i = 0; i < 20; i++) node.entries.push(entryOf(30 + i, `${PREFIX}/${i}`));
  const scanPage = node.scanPage.bind(node);
  node.scanPage = (...query) => {
    const page = scanPage(...query);
    node.entries = node.entries.filter(({ createRevision }) => createRevision !== 20);
    return page;
  };
  assertEquals(await locks.turn(waiter, 0), { kind: "lost" });
});

Deno.test("a check without a wait needs no further turn, but needs the right to write", async () => {
  const { locks, scope, waiter } = setUp(20);
  assertEquals(await locks.turnOrLeave(waiter, 0), { kind: "front" });
  scope.checkKey = () => FORBIDDEN;
  assertEquals(await locks.turnOrLeave(waiter, 0), FORBIDDEN);
});

Deno.test("a wait ends when the node stops, or if its client is already gone", async () => {
  const { node, locks, waiter, abort, started } = setUp(10, 20);
  const turn = await started(locks.turn(waiter, 100));
  for (const stop of node.stopListeners) stop();
  await flush();
  assertEquals(turn.value.code, "stopping");
  abort();
  assertEquals([(await locks.turn(waiter, 100)).code, node.writes], ["unavailable", []]);
});

Deno.test("entries with random names count by their creation, over any number of pages", async () => {
  for (const [oldest, kind] of [[19, "behind"], [20, "front"], [21, "front"]]) {
    const { node, locks, waiter } = setUp(20);
    for (let i = 0; i < 100; i++) node.entries.push(entryOf(oldest + 2 * i, `${PREFIX}/${i}`));
    assertEquals((await locks.turn(waiter, 0)).kind, kind);
  }
});

Deno.test("the holder is the oldest entry, unless it vanishes or cannot be read", async () => {
  const { node, locks } = setUp(10, 20);
  node.entries.push(entryOf(15, `${PREFIX}/random`));
  node.scripts.read.push(undefined, { ok: true }, DOWN);
  for (const expected of [HOLDER, undefined, DOWN]) {
    assertEquals(await locks.holder(PREFIX, {}), expected);
  }
});
