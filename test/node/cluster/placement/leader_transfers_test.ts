// Tests of leadership transfers on an operator's request.

import { assertEquals } from "@std/assert";
import { LeaderTransfers } from "../../../../src/node/cluster/placement/leader_transfers.ts";
import { failure, unknownMember, unknownPartition } from "../../../../src/node/api/errors.ts";
import {
  A,
  B,
  C,
  createConfiguration,
  createDamaged,
  createHosted,
  createHosting,
  createMap,
  createMove,
  createTopology,
  D,
  E,
} from "../../fake_members.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";

const OK = { ok: true };

const conflict = (detail) => failure("conflict", "none", detail);

/** Creates the transfers of node a. Node c leads the meta group, and responds with `result`. */
function createTransfers({ hosted = [], leader, result }) {
  const clock = new VirtualClock();
  const requests = [];
  const request = (to, _body, budgetMs) => {
    requests.push(`${to[0]} ${budgetMs}`);
    return result;
  };
  const moving = { voters: "abc", move: createMove("d", "c") };
  const transfers = new LeaderTransfers({
    clock,
    nodeId: A,
    topology: createTopology(createMap([{ voters: "abc", learners: "d" }, moving])),
    hosting: createHosting(hosted),
    transport: { request },
    leaders: {
      leaderOf: () => leader,
      metaLeader: () => C,
      nextChange: (untilMs) => clock.nowMs = untilMs,
    },
  });
  return { transfers, requests, clock };
}

function createLeader(voters = [1, 2, 3]) {
  const progress = [2, 3, 4].map((id) => ({ id, recentActive: id !== 3 }));
  const configuration = createConfiguration(voters);
  return createHosted(1, { isLeader: true, configuration, status: { progress } });
}

Deno.test("a transfer needs a partition, a member and a leader before the deadline", async () => {
  const { transfers, requests, clock } = createTransfers({});
  assertEquals(await transfers.transfer(9, "b", 120), unknownPartition(9));
  assertEquals(await transfers.transfer(1, "z", 120), unknownMember("z"));
  assertEquals((await transfers.transfer(1, "b", 120)).code, "no-leader");
  assertEquals([clock.nowMs, requests], [120, []]);
});

Deno.test("only the partition's leader starts a transfer", () => {
  for (const hosted of [[], [createDamaged(1)], [createHosted(1)]]) {
    assertEquals(createTransfers({ hosted }).transfers.transferHere(1, B).code, "not-leader");
  }
});

Deno.test("the target must be the leader itself or a voter that responds", () => {
  const rows = [
    [A, [1, 2, 3], OK, [1]],
    [D, [1, 2, 4], OK, [4]],
    [D, [1, 2, 3], conflict("d has no voting replica of partition 1"), []],
    [E, [1, 2, 3], conflict(`${E} has no voting replica of partition 1`), []],
    [C, [1, 2, 3], conflict("c is not responding to the leader of partition 1"), []],
  ];
  for (const [to, voters, ...expected] of rows) {
    const hosted = createLeader(voters);
    const { transfers } = createTransfers({ hosted: [hosted] });
    assertEquals([transfers.transferHere(1, to), hosted.transfers], expected);
  }
});
