// Tests whether a partition has a majority without the voters that are short of disk space.

import { assertEquals } from "@std/assert";
import { MemberDisks } from "../../../src/node/disk/member_disks.ts";
import { DiskThresholds } from "../../../src/wal/disk_state.ts";

const [a, b, c, d] = ["a", "b", "c", "d"].map((nodeId, i) => ({ nodeId, replicaId: i + 1 }));

/** Returns whether a group has a majority during a move from c to d. Node b is short, and c down. */
function hasMajority(voters, votersOutgoing) {
  const move = { adding: [d], removing: [c], demoting: [] };
  const entry = { partition: 1, replicas: [a, b, c], move };
  const replica = { configuration: { confState: { voters, votersOutgoing } } };
  const disks = new MemberDisks({
    nodeId: "a",
    topology: { map: { members: [a, b, c, d] } },
    hosting: { data: () => ({ replica }) },
    transport: { isUsable: (nodeId) => nodeId !== "c" },
    wal: { space: { roomState: "ok", thresholds: new DiskThresholds() } },
    liveness: { findDiskFreeBytes: (nodeId) => nodeId === "b" ? 0 : undefined },
    memberPolls: { isStalled: () => false },
    peerShortages: { receivedCount: 0, findDiskRoomBytes: () => undefined },
  });
  disks.refresh();
  return disks.hasMajority(entry);
}

Deno.test("the old voters stop counting when the group has moved, even if the map lags", () => {
  assertEquals(hasMajority([1, 2, 4], [1, 2, 3]), false);
  assertEquals(hasMajority([1, 2, 4], []), true);
});
