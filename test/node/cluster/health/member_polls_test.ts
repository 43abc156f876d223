// Tests of when a node polls the other members for their leaders, and of what it learns.

import { assertEquals } from "@std/assert";
import { encodeJsonResponse } from "../../../../src/node/peer/peer_codec.ts";
import { LeaderDiscovery } from "../../../../src/node/routing/leader_discovery.ts";
import { MemberPolls } from "../../../../src/node/cluster/health/member_polls.ts";
import { createStub, NO_PRESSURE, repeat, responded } from "../../doubles.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";

/** Creates the discovery of node a, which has a replica of partition 1 but not of partition 2. */
function createDiscovery() {
  const clock = new VirtualClock();
  const request = createStub((to) => to);
  const hints = new Map([[2, "b"]]);
  const state = {
    holdCount: 0,
    diskSlow: false,
    diskStalled: false,
    isLeader: false,
    unusable: 0,
    relayed: 0,
  };
  const hosted = new Set([1]);
  const members = [{ nodeId: "a" }, { nodeId: "b" }, { nodeId: "down" }];
  members.push({ nodeId: "r", role: "read-replica" });
  const deps = {
    cpuPressure: NO_PRESSURE,
    clock,
    nodeId: "a",
    wal: state,
    linkCosts: { of: () => state },
    hosting: {
      peerDisks: new Map(),
      meta: () => ({ replica: state }),
      following: (id) => hosted.has(id) || undefined,
    },
    leaders: { leaderOf: (id) => hints.get(id), note: (id, nodeId) => hints.set(id, nodeId) },
    transport: { request, isUp: (nodeId) => nodeId !== "down" },
    topology: {
      map: { members, partitions: repeat(3, (partition) => ({ partition })) },
      member: (id) => members.find(({ nodeId }) => nodeId === id),
    },
  };
  const discovery = new MemberPolls({ ...deps, leaderDiscovery: new LeaderDiscovery(deps) });
  const poll = (result) => {
    clock.nowMs += 10_000;
    discovery.tick();
    return request.answer(result);
  };
  return { clock, request, hints, state, hosted, members, discovery, poll };
}

const reporting = (response) => responded(encodeJsonResponse(response));
Deno.test("a poll notes only the leaders of existing data partitions without a replica", async () => {
  const { hints, poll } = createDiscovery();
  hints.clear();
  await poll(reporting({ leads: 2 }));
  await poll(responded(Uint8Array.of(1)));
  assertEquals(hints, new Map());
  await poll(reporting({ leads: [0, 1, 2, 3] }));
  assertEquals(hints, new Map([[2, "b"]]));
});

Deno.test("a member's disk is as slow as its last response said", async () => {
  const { discovery, state, poll } = createDiscovery();
  const pace = (nodeId) => [discovery.isSlow(nodeId), discovery.isStalled(nodeId)];
  await poll(reporting({ slowDisk: true, stalledDisk: true }));
  await poll({ kind: "unknown" });
  assertEquals([pace("a"), pace("b")], [[false, false], [true, true]]);
  await poll(reporting({ slowDisk: true }));
  assertEquals(pace("b"), [true, false]);
  await poll(reporting({}));
  state.diskSlow = state.diskStalled = true;
  assertEquals([pace("a"), pace("b")], [[true, true], [false, false]]);
});
