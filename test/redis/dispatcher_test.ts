// Tests how the dispatcher routes, authorizes and attributes a client's commands.

import { assertEquals } from "@std/assert";
import { OPEN_ACCESS } from "./open_access.ts";
import { CROSS_PARTITION_ID } from "../../src/redis/keyspace/cross_partition.ts";
import { failureOf } from "../http/fake_node.ts";
import { reading, toCommand, writing } from "./keyspace/fake_keyspace.ts";
import { intercept, openContext } from "./pipeline/pipeline_driver.ts";
import {
  asyncSpy,
  createClient,
  createPrincipal,
  get,
  increment,
  put,
  remove,
  spy,
} from "./doubles.ts";

function createClientWith(state = {}) {
  return Object.assign(createClient().client, state);
}

Deno.test("a client's mode decides whether its requests are forwarded, on every path", async () => {
  for (
    const [state, forward] of [
      [{}, "forward"],
      [{ isClusterMode: true }, "never"],
      [{
        readsLocally: true,
      }, "local-reads"],
    ]
  ) {
    const { context, node } = await openContext();
    const client = createClientWith(state);
    assertEquals(context.dispatcher.optionsFor(client), { forward, timeoutMs: 1000 });
    for (
      const request of [
        () => context.dispatcher.submit(client, 7, { operations: [get()] }),
        () => context.dispatcher.speculate(client, 7, reading()),
        () => context.dispatcher.speculate(client, 7, reading("k", { isLong: true })),
      ]
    ) {
      node.lastOptions = undefined;
      await request();
      assertEquals(node.lastOptions.forward, forward);
    }
  }
});

Deno.test("stale reads across partitions stay local, also if a command discovers the second partition", async () => {
  const { context, node } = await openContext();
  const client = createClientWith({ readsLocally: true });
  const snapshots = intercept(node, "readAtomically");
  await context.dispatcher.submit(client, CROSS_PARTITION_ID, { operations: [get(), get("far")] });
  assertEquals(await context.dispatcher.speculate(client, 7, { ...reading("far"), keys: ["k"] }), {
    ok: true,
    reply: null,
  });
  assertEquals(new Set(snapshots.map(([, { forward }]) => forward)), new Set(["local-reads"]));
  assertEquals(snapshots.at(-1)[0], ["k", "far"]);
});

Deno.test("the cluster-mode port serves only the partitions that this node leads", async () => {
  const { context, node } = await openContext();
  node.cluster = () => ({
    nodeId: "a",
    routing: [{ partition: 7, leader: "b" }, { partition: 8, leader: "a" }],
  });
  assertEquals(
    [false, true].map((isClusterMode) => context.dispatcher.partitionsFor({ isClusterMode })),
    [[7, 8], [8]],
  );
});

Deno.test("only a cluster-mode client of another leader is redirected, after a refresh of the topology", async () => {
  for (
    const [isClusterMode, code, isMoved] of [
      [true, "not-leader", true],
      [true, "timeout", false],
      [false, "not-leader", false],
    ]
  ) {
    const { context, node } = await openContext();
    const client = createClientWith({ isClusterMode });
    Object.assign(context.topology, { refresh: asyncSpy(), moved: () => "moved" });
    node.nextFailure = failureOf(code);
    const result = await context.dispatcher.submit(client, 7, { operations: [get()] });
    assertEquals(
      [
        context.failureToReply(client, result, "k") === "moved",
        context.topology.refresh.calls.length > 0,
      ],
      [isMoved, isMoved],
    );
  }
});

Deno.test("a client is the author of exactly the writes that have taken effect", async () => {
  const { context, node } = await openContext();
  const client = createClientWith();
  await context.tracking.begin(client, { noLoop: true });
  const authors = Object.assign(context.tracking.authors, { record: spy(), expect: spy() });
  await context.dispatcher.submit(client, 7, { operations: [get()] });
  await context.dispatcher.submit(client, 7, {
    operations: [put({ key: "a" }), get("a"), remove("absent"), increment("a")],
  });
  node.nextFailure = failureOf("timeout");
  await context.dispatcher.submit(client, 7, { operations: [put()] });
  await context.dispatcher.speculate(client, 7, writing("b"));
  assertEquals(
    [authors.record.calls.map(([, ...change]) => change), authors.expect.calls.length],
    [[["a", 1], ["b", 2]], 3],
  );
});

Deno.test("a client's keys are confined to its token, and a revocation stops a long request", async () => {
  const principal = createPrincipal("read write", { prefixes: ["k"] });
  const access = { ...OPEN_ACCESS, find: () => principal };
  const { context, node } = await openContext({}, { access });
  const client = createClientWith({ principal, token: "t" });
  assertEquals(
    (await context.dispatcher.submit(client, 7, { operations: [get("other")] })).code,
    "forbidden",
  );
  assertEquals((await context.dispatcher.speculate(client, 7, reading("other"))).code, "forbidden");
  const revoking = toCommand(
    "k",
    (txn) => (txn.operate([put()]), access.find = () => undefined, 1),
    { isLong: true },
  );
  assertEquals(
    [(await context.dispatcher.speculate(client, 7, revoking)).code, node.writes],
    ["forbidden", []],
  );
});

Deno.test("a request that removes data marks its values as draining", async () => {
  const { context, node } = await openContext();
  node.applyAlone(put({ key: "old" }));
  const result = { ...put(), value: new Uint8Array(10_000) };
  await context.dispatcher.speculate(
    createClientWith(),
    7,
    toCommand("k", (txn) => txn.run({ operations: [result, remove("old")], reply: () => 1 })),
  );
  assertEquals(node.writes[0].command.then[0].isDraining, true);
  assertEquals(node.writes[0].command.then[0].isOutgrowing, true);
});
