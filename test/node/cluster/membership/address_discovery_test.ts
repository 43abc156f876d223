// Tests of how a node announces its addresses and finds members whose addresses have changed.

import { assertEquals } from "@std/assert";
import {
  announce,
  hearsMetaLeader,
  rediscoverPeers,
  takeAnnouncement,
} from "../../../../src/node/cluster/membership/address_discovery.ts";
import {
  decodeControl,
  encodeControl,
} from "../../../../src/node/cluster/membership/control_messages.ts";
import { createFieldLog, createVirtualTime } from "../../job_harness.ts";

const details = { name: "n1", peer: "new:1", http: "new:2" };
const ACCEPTED = { ok: true, epoch: 9 };
const rejected = (detail: string) => ({ ok: false, detail });

/** Creates member a, whose proposals get `results` in order, and then the last one again. */
function createMember(...results: object[]) {
  const { scheduler, clock } = createVirtualTime();
  const { log, lines } = createFieldLog();
  const stop = new AbortController();
  const members = [{ nodeId: "a", ...details, peer: "old:1" }, { nodeId: "b", peer: "b:1" }];
  const state = { leader: "a" as string | undefined, isUp: false, isInboundUp: false };
  const identities: Record<string, object> = {};
  const seen = { proposedMs: [] as number[], epochs: [] as number[], dialed: [] as string[] };
  const calls: string[] = [];
  const deps = {
    clock,
    log,
    details,
    nodeId: "a",
    stopping: stop.signal,
    metadata: { record: { nodeId: "a", clusterId: "ours" } },
    topology: {
      map: { members, partitions: [] },
      member: (id: string) => members.find((m) => m.nodeId === id),
    },
    hosting: { mapWasAt: (epoch: number) => seen.epochs.push(epoch) },
    leaders: { metaLeader: () => state.leader },
    metaProposals: {
      propose: () => {
        seen.proposedMs.push(clock.monotonicMs());
        return Promise.resolve(results.length > 1 ? results.shift() : results[0]);
      },
    },
    transport: {
      isUp: (id: string) => id === "c" || state.isUp,
      isInboundUp: () => state.isInboundUp,
      isConnected: () => true,
      seenAt: (id: string, address: string) => seen.dialed.push(`${id} ${address}`),
      callAddress: (address: string, body: Uint8Array) => {
        calls.push(
          `${clock.monotonicMs()} ${decodeControl<{ ask: string }>(body)!.ask} ${address}`,
        );
        return Promise.resolve(encodeControl({ ok: true, identity: identities[address] as never }));
      },
    },
  } as never;
  return { deps, scheduler, lines, stop, members, state, identities, seen, calls };
}

Deno.test("a node that is not in the map announces nothing", async () => {
  const { deps, scheduler, state, members, seen, calls } = createMember(ACCEPTED);
  state.leader = undefined;
  members.shift();
  announce(deps, ["seed:1"]);
  await scheduler.runFor(3500);
  assertEquals([seen.proposedMs, calls], [[], []]);
});

Deno.test("another node's meta leadership counts only with links in both directions", () => {
  const { deps, state } = createMember();
  const hears = (leader: string | undefined, isUp: boolean, isInboundUp: boolean) => {
    Object.assign(state, { leader, isUp, isInboundUp });
    return hearsMetaLeader(deps);
  };
  assertEquals([hears("a", false, false), hears("b", true, true)], [true, true]);
  assertEquals([hears("b", true, false), hears("b", false, true)], [false, false]);
  assertEquals(hears(undefined, true, true), false);
});

Deno.test("only a member's announcement is dialed and relayed", async () => {
  const { deps, seen } = createMember(ACCEPTED, rejected("taken"));
  const take = (nodeId: string) => takeAnnouncement(deps, nodeId, details as never);
  assertEquals(await take("z"), { ok: false, reason: "node z is not a member" });
  assertEquals(await take("b"), { ok: true });
  assertEquals(seen.dialed, ["b new:1"]);
  assertEquals(await take("b"), { ok: false, reason: "taken" });
});

Deno.test("a seed is asked again while the member that it led to is unreachable", async () => {
  const { deps, scheduler, state, identities, seen } = createMember();
  identities["b:9"] = { nodeId: "b", clusterId: "ours" };
  state.isUp = true;
  rediscoverPeers(deps, ["b:9"]);
  await scheduler.runFor(3500);
  state.isUp = false;
  await scheduler.runFor(2000);
  assertEquals(seen.dialed, ["b b:9", "b b:9"]);
});

Deno.test("a node without a meta leader announces itself to the seeds and the members", async () => {
  const { deps, scheduler, state, calls } = createMember({ ok: false, outcome: "unknown" });
  state.leader = undefined;
  announce(deps, ["seed:1"]);
  await scheduler.runFor(30_000);
  assertEquals(new Set(calls.map((call) => call.split(" ")[2])), new Set(["seed:1", "b:1"]));
});

Deno.test("a seed leads to a member of this cluster, but not to one of another", async () => {
  const { deps, scheduler, identities, seen } = createMember();
  identities["c:9"] = { nodeId: "c", clusterId: "ours" };
  identities["foreign:9"] = { nodeId: "b", clusterId: "theirs" };
  rediscoverPeers(deps, ["c:9", "foreign:9", "silent:9"]);
  await scheduler.runFor(30_000);
  assertEquals(seen.dialed, ["c c:9"]);
});
