// Tests that a group quiesces only when every replica is up to date, and that any input wakes it
// (invariant: safe-quiescence).

import { assert, assertEquals } from "@std/assert";
import { ConfChangeTransition, ConfChangeType, MessageType, Role } from "../../src/raft/mod.ts";
import { bytes, Cluster, ELECTION_TICKS, message } from "./harness.ts";

const OPTIONS = {
  checkQuorum: true,
  preVote: true,
  disableProposalForwarding: true,
};

/** Creates three up-to-date voters, plus any learners, with replica 1 as the leader. */
function settled(learners: number[] = []): Cluster {
  const cluster = new Cluster([1, 2, 3], OPTIONS, learners);
  cluster.elect(1);
  cluster.propose(1, "x");
  cluster.pump();
  cluster.tick(1);
  return cluster;
}

function asleep(learners: number[] = []): Cluster {
  const cluster = settled(learners);
  assert(cluster.raw(1).quiesce());
  cluster.pump();
  assertEquals(sleepers(cluster), [1, 2, 3, ...learners]);
  return cluster;
}

function sleepers(cluster: Cluster): number[] {
  return [...cluster.members.values()].filter(({ raw }) => raw.quiescent).map(({ id }) => id);
}

Deno.test("quiesce() quiesces the leader, followers and learners without any response", () => {
  const cluster = settled([4]);
  const types: MessageType[] = [];
  cluster.filter = ({ type }) => types.push(type) > 0;
  assert(cluster.raw(1).quiesce());
  cluster.pump();
  assertEquals(types, [MessageType.Quiesce, MessageType.Quiesce, MessageType.Quiesce]);
  assertEquals(sleepers(cluster), [1, 2, 3, 4]);
});

Deno.test("quiesce() fails while a voter or learner is missing an entry", () => {
  for (const behind of [3, 4]) {
    const cluster = settled([4]);
    cluster.isolate(behind);
    cluster.propose(1, "y");
    cluster.pump();
    assertEquals(cluster.raw(1).quiesce(), false);
    assertEquals(sleepers(cluster), []);
  }
});

Deno.test("quiesce() fails while a member has not responded since the last quorum check", () => {
  const cluster = settled();
  cluster.isolate(3);
  cluster.tick(1, 2 * ELECTION_TICKS);
  assertEquals(cluster.raw(1).role, Role.Leader);
  assertEquals(cluster.raw(1).quiesce(), false);
});

Deno.test("quiesce() fails while an entry is unapplied", () => {
  const cluster = settled();
  cluster.filter = () => false;
  cluster.propose(1, "y");
  cluster.pump();
  assertEquals(cluster.raw(1).quiesce(), false);
});

Deno.test("quiesce() fails during a transfer, on a follower and on a candidate", () => {
  const cluster = settled();
  assertEquals(cluster.raw(2).quiesce(), false);
  cluster.filter = () => false;
  cluster.raw(1).transferLeader(2);
  assertEquals(cluster.raw(1).quiesce(), false);
  cluster.raw(3).forgetLeader();
  cluster.raw(3).campaign();
  assertEquals(cluster.raw(3).quiesce(), false);
});

Deno.test("quiesce() fails while a read is waiting for a quorum", () => {
  const cluster = settled();
  cluster.filter = () => false;
  assert(cluster.raw(1).readIndex(7));
  assertEquals(cluster.raw(1).quiesce(), false);
});

Deno.test("quiesce() fails in a joint configuration", () => {
  const cluster = settled();
  cluster.raw(1).proposeConfChange({
    kind: "v2",
    transition: ConfChangeTransition.JointExplicit,
    changes: [{ type: ConfChangeType.AddLearner, replicaId: 3 }],
    context: new Uint8Array(),
  });
  cluster.pump();
  cluster.tick(1, 2);
  assertEquals(cluster.raw(1).quiesce(), false);
});

Deno.test("a follower whose log does not match a Quiesce message responds and wakes the leader", () => {
  const cluster = settled();
  assert(cluster.raw(1).quiesce());
  const reported = cluster.get(1).drain();
  assert(cluster.raw(1).quiescent);
  const [first, second] = reported;
  // Simulate a follower that is missing an entry by raising the index in its message.
  cluster.raw(first.to).step({ ...first, index: first.index + 1 });
  cluster.raw(second.to).step(second);
  cluster.pump();
  assertEquals(sleepers(cluster), [second.to]);
});

Deno.test("a Quiesce message from a stale leader is ignored and makes that leader step down", () => {
  const cluster = settled();
  const { term, lastIndex } = cluster.raw(1);
  cluster.isolate(1);
  cluster.raw(2).forgetLeader();
  cluster.raw(3).forgetLeader();
  cluster.elect(2);
  cluster.heal();
  const stale = message(MessageType.Quiesce, 3, 1, {
    term,
    logTerm: term,
    index: lastIndex,
    commit: lastIndex,
  });
  cluster.raw(3).step(stale);
  cluster.pump();
  assertEquals(cluster.raw(3).quiescent, false);
  assertEquals(cluster.raw(1).role, Role.Follower);
});

Deno.test("a proposal wakes the leader and the resulting appends wake the followers", () => {
  const cluster = asleep();
  cluster.propose(1, "y");
  cluster.pump();
  assertEquals(sleepers(cluster), []);
  assertEquals(cluster.get(3).appliedText(), ["x", "y"]);
});

Deno.test("a read on a quiesced group still needs a quorum", () => {
  const cluster = asleep();
  cluster.isolate(1);
  assert(cluster.raw(1).readIndex(7));
  cluster.pump();
  assertEquals(cluster.get(1).reads, []);
  cluster.heal();
  assert(cluster.raw(1).readIndex(8));
  cluster.pump();
  assertEquals(cluster.get(1).reads.map(({ context }) => context), [7, 8]);
});

Deno.test("an isolated leader that wakes steps down after a full CheckQuorum interval without replies", () => {
  const cluster = asleep();
  cluster.isolate(1);
  cluster.raw(1).wake();
  cluster.tick(1, 2 * ELECTION_TICKS - 1);
  assertEquals(cluster.raw(1).role, Role.Leader);
  cluster.tick(1);
  assertEquals(cluster.raw(1).role, Role.Follower);
});

Deno.test("a leader that wakes sends heartbeats on its next tick", () => {
  const cluster = asleep();
  cluster.raw(1).wake();
  cluster.tick(1);
  assertEquals(sleepers(cluster), []);
  assertEquals(cluster.raw(2).leader, 1);
});

Deno.test("a follower that wakes notifies its leader without causing an election", () => {
  const cluster = asleep();
  cluster.raw(2).wake();
  cluster.pump();
  assertEquals(sleepers(cluster), [3]);
  cluster.tick(1);
  assertEquals(sleepers(cluster), []);
  assertEquals(cluster.leaders(), [1]);
  assertEquals(cluster.raw(1).term, cluster.raw(2).term);
});

Deno.test("a delayed message between followers wakes the leader without causing an election", () => {
  const cluster = asleep();
  const { term } = cluster.raw(2);
  // A duplicate append from an older term arrives. The response also wakes its sender.
  const late = message(MessageType.Append, 2, 3, { term: term - 1, logTerm: 1, index: 1 });
  cluster.raw(2).step(late);
  cluster.pump();
  assertEquals(sleepers(cluster), []);
  cluster.tick(1);
  cluster.pump();
  assertEquals(cluster.raw(1).term, term);
  assertEquals(cluster.leaders(), [1]);
});

Deno.test("survivors elect a new leader after forgetting a leader that crashed while quiesced", () => {
  const cluster = asleep();
  cluster.isolate(1);
  for (const id of [2, 3]) {
    cluster.raw(id).forgetLeader();
    assertEquals(cluster.raw(id).quiescent, false);
  }
  cluster.tick(2, 2 * ELECTION_TICKS);
  assertEquals(cluster.raw(2).role, Role.Leader);
  cluster.propose(2, "y");
  cluster.pump();
  assertEquals(cluster.get(3).appliedText(), ["x", "y"]);
});

Deno.test("a restarted follower that campaigns wakes the leader and does not depose it", () => {
  const cluster = asleep();
  const { storage } = cluster.get(3);
  cluster.add(3, storage, { ...OPTIONS, applied: 1 });
  cluster.tick(3, 2 * ELECTION_TICKS);
  cluster.tick(1);
  assertEquals(cluster.leaders(), [1]);
  assertEquals(cluster.raw(3).leader, 1);
  cluster.tick(1);
  assert(cluster.raw(1).quiesce());
  cluster.pump();
  assertEquals(sleepers(cluster), [1, 2, 3]);
});

Deno.test("a single-voter group quiesces and wakes on a proposal", () => {
  const cluster = new Cluster([1], OPTIONS);
  cluster.elect(1);
  assert(cluster.raw(1).quiesce());
  cluster.get(1).raw.propose(bytes("x"));
  cluster.pump();
  assertEquals(cluster.get(1).appliedText(), ["x"]);
});
