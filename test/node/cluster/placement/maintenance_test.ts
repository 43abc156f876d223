// Tests the periodic maintenance of a node's replicas.

import { assertEquals } from "@std/assert";
import { Maintenance } from "../../../../src/node/cluster/placement/maintenance.ts";
import { openRequest, RequestKind } from "../../../../src/node/peer/peer_codec.ts";
import {
  A,
  B,
  createHosted,
  createHosting,
  createMap,
  createTopology,
} from "../../fake_members.ts";

/** Runs `count` ticks of 50 ms on node a, in which b has a full disk. Lists the actions by tick. */
function listActions(count, hosted, wal = {}, unusable = []) {
  const actions = [];
  let tick = 0;
  const note = (...words) => actions.push(`${tick}: ${words.join(" ")}`);
  for (const { replica = {} } of hosted) {
    replica.transferLeadership = (replicaId) => note("transfer to", replicaId);
  }
  const names = { [RequestKind.Suspect]: "suspect", [RequestKind.SnapshotRequest]: "request" };
  const maintenance = new Maintenance({
    nodeId: A,
    clock: { monotonicMs: () => 50 * tick },
    topology: createTopology(createMap(["ab", "abc", "abc", "abc"])),
    hosting: { ...createHosting(hosted), unusable: () => unusable },
    wal: { sizeBytes: 0, oldestPins: () => [], space: { tick() {} }, ...wal },
    liveness: { isFull: (nodeId) => nodeId === B },
    health: { reportDamaged: (...args) => note("damaged", ...args) },
    transport: {
      request(to, body) {
        const { kind, reader } = openRequest(body);
        note(names[kind], reader.u32(), reader.integer(), "at", to[0]);
      },
    },
  });
  for (tick = 1; tick <= count; tick++) maintenance.tick();
  return actions;
}

Deno.test("a replica that needs a snapshot asks its leader, if it knows one", () => {
  const needsSnapshot = true;
  const hosted = [
    createHosted(1, { needsSnapshot }),
    createHosted(2, { needsSnapshot, leader: 0 }),
    createHosted(3),
  ];
  assertEquals(listActions(20, hosted), ["20: request 1 1 at b"]);
});
