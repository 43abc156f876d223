// Tests the parameters and the responses of the status routes.

import { assertEquals } from "@std/assert";
import * as routes from "../../src/http/status_routes.ts";
import { FakeNode } from "./fake_node.ts";
import {
  assertRows,
  createFailure,
  createPrincipal,
  createRequest,
  createService,
  readVerdict,
  rejected,
  summarize,
} from "./unit_fixtures.ts";

const MEMBERS = [["a", "x"], ["b", "x"], ["c", undefined]].map(([nodeId, zone], i) => ({
  ...{ nodeId, name: `n${i + 1}`, zone },
  ...{ state: "active", reachable: true },
}));

const get = (handler, service, query = "", more = {}) =>
  handler(createRequest("GET", "/"), { service, watches: { count: 4 } }, { query, ...more });

Deno.test("routes without parameters reject a query", () =>
  assertRows(
    (handler) => get(handler, {}, "a=1"),
    [routes.live, routes.status, routes.cluster, routes.docs, routes.openapi]
      .map((handler) => [handler, rejected("invalid-parameter", "takes no parameters")]),
  ));

Deno.test("the stoppable check selects members by name, ID and zone", () =>
  assertRows(async (query, hasMap) => {
    const service = {
      hasMap,
      cluster: () => ({ members: MEMBERS }),
      stoppable: (nodeIds = ["self"]) => ({ stoppable: nodeIds.length < 3, nodeIds }),
    };
    const { status, body } = await summarize(get(routes.stoppable, service, query));
    return [status, body.nodeIds ?? body.detail];
  }, [
    ["", false, [200, ["self"]]],
    ["nodes=n2,a", true, [200, ["b", "a"]]],
    ["zone=x", true, [200, ["a", "b"]]],
    ["zone=x&nodes=n3", true, [503, ["a", "b", "c"]]],
    ["zone=y", true, [404, "there is no member in zone y"]],
    ["nodes=n1,n9", true, [404, "there is no member n9"]],
    ["nodes=n1", false, [503, "this node has no cluster map yet"]],
  ]));

Deno.test("the status names idle members only if there are any, and needs a map", () =>
  assertRows(async (view, leaders) => {
    const service = {
      tolerance: (isFresh) => isFresh && view,
      ready: () => ({ reason: "not in a cluster yet" }),
      caches: () => [],
      settings: () => ({}),
      cluster: () => ({ members: MEMBERS, routing: leaders.map((leader) => ({ leader })) }),
    };
    const { body } = await summarize(get(routes.status, service));
    const { settingHashes: _, ...rest } = body;
    return body.code ?? rest;
  }, [
    [{ silent: [] }, ["a", "b", "c"], { silent: [] }],
    [{ silent: [] }, ["b"], { silent: [], idleMembers: ["n1", "n3"] }],
    [undefined, [], "unavailable"],
  ]));

Deno.test("the status names the node of gathered leaders, and calls no other node idle", async () => {
  const view = { members: MEMBERS, routing: [{ leader: "b" }, { leader: "b" }] };
  const { body } = await summarize(get(routes.status, {
    tolerance: () => Promise.resolve({ silent: [] }),
    caches: () => [],
    settings: () => ({}),
    cluster: () => ({ ...view, leaderPlacement: { placement: "gathered" } }),
  }));
  assertEquals([body.soleLeader, body.idleMembers], ["n2", undefined]);
});

Deno.test("a token without the role read gets the routing, but no statistics", () => {
  const view = { routing: [1], members: [{ name: "n1", load: 1 }], partitions: [1], tiering: {} };
  return assertRows(
    (principal) =>
      get(routes.cluster, { cluster: () => view, caches: () => [] }, "", { principal }).json(),
    [
      [undefined, { ...view, caches: [] }],
      [createPrincipal(["read"]), { ...view, caches: [] }],
      [createPrincipal(["write"]), {
        routing: [1],
        members: [{ name: "n1" }],
        partitions: [],
        caches: [],
      }],
    ],
  );
});

Deno.test("metrics count the open watches, and `partitions` overrides their detail", () =>
  assertRows(async (query) => {
    const { body } = await summarize(get(routes.metrics, new FakeNode(), query));
    return [/^pontoon_watchers\S* 4$/m.test(body), body.includes("pontoon_partition_sessions")];
  }, [
    ["", [true, true]],
    ["partitions=true", [true, true]],
    ["partitions=false", [true, false]],
    ["partitions=2", rejected("invalid-parameter", "partitions=2")],
  ]));

Deno.test("state hashes are local, and can wait for an index of one partition", () =>
  assertRows(async (query) => {
    const service = createService({ stateHashes: () => createFailure("conflict") });
    assertEquals(await readVerdict(get(routes.hashes, service, query)), "conflict");
    assertEquals(service.calls[0][2], { forward: "never", timeoutMs: 30_000 });
    return service.calls[0][1];
  }, [
    ["", undefined],
    ["partition=0", { partition: 0, applied: 0 }],
    ["partition=2&applied=9", { partition: 2, applied: 9 }],
    ["applied=9", rejected("invalid-parameter", "requires the partition")],
    ["partition=-1", rejected("invalid-parameter", "partition=-1")],
    [`partition=1&applied=${2 ** 53}`, rejected("invalid-parameter", "applied=")],
  ]));
