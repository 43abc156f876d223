// Tests of when a node with a damaged WAL may create replicas again.

import { assertEquals } from "@std/assert";
import { LostReplicaGuard } from "../../../src/node/hosting/lost_replica_guard.ts";

const PARTITIONS = [1, 2, 3, 4];
const ASSIGNED = new Map([[2, 7], [3, 7], [4, 7]]);
const PRESENT = new Map([[1, { replicaId: 7 }], [2, { replicaId: 7 }], [3, { replicaId: 6 }]]);
const mapAt = (epoch) => ({ epoch, partitions: PARTITIONS.map((partition) => ({ partition })) });
const listNew = (guard) => PARTITIONS.filter((partition) => guard.isNew(partition));

Deno.test("every replica is new to an intact WAL, which has nothing to settle", () => {
  const guard = new LostReplicaGuard(false);
  assertEquals([guard.isKnown, listNew(guard), guard.trySettle([])], [true, PARTITIONS, false]);
});

Deno.test("only the first map that is current shows which replicas cannot have been lost", () => {
  const guard = new LostReplicaGuard(true);
  guard.learnFrom(mapAt(9), ASSIGNED, PRESENT);
  guard.mapWasAt(5);
  guard.mapWasAt(6);
  guard.learnFrom(mapAt(4), ASSIGNED, PRESENT);
  assertEquals([guard.isKnown, listNew(guard), guard.trySettle([])], [false, [], false]);
  guard.learnFrom(mapAt(5), ASSIGNED, PRESENT);
  guard.learnFrom(mapAt(6), new Map(), PRESENT);
  assertEquals([guard.isKnown, listNew(guard)], [true, [1, 2]]);
});

Deno.test("the loss is settled once, when every assigned replica is accounted for", () => {
  const guard = new LostReplicaGuard(true);
  guard.mapWasAt(5);
  guard.learnFrom(mapAt(5), ASSIGNED, PRESENT);
  const settled = [3, 4, 4].map((partition) => (guard.account(partition), guard.trySettle([3, 4])));
  assertEquals(settled, [false, true, false]);
});
