// Tests the Raft paper's claims about terms and elections, one test per claim.
//
// Section numbers refer to "In Search of an Understandable Consensus Algorithm" (extended version).
// The prefix D refers to Ongaro's dissertation.

import { assert, assertEquals } from "@std/assert";
import {
  ConfChangeType,
  encodeConfChange,
  EntryType,
  MessageType,
  NO_DATA,
  Role,
} from "../../src/raft/mod.ts";
import {
  Cluster,
  confState,
  ELECTION_TICKS,
  entry,
  Member,
  message,
  newStorage,
} from "./harness.ts";

/** Creates an idle member of a three-voter group in the given role and term. */
function memberAs(role: Role, term: number): Member {
  const member = new Member(1, newStorage(confState([1, 2, 3]), [], term));
  if (role !== Role.Follower) {
    const storage = newStorage(confState([1, 2, 3]), [], term - 1);
    const candidate = new Member(1, storage);
    candidate.raw.campaign();
    candidate.drain();
    if (role === Role.Leader) {
      candidate.raw.step(message(MessageType.VoteResponse, 1, 2, { term }));
      candidate.drain();
    }
    assertEquals(candidate.raw.role, role);
    return candidate;
  }
  return member;
}

const NAMES = {
  [Role.Follower]: "follower",
  [Role.Candidate]: "candidate",
  [Role.Leader]: "leader",
};

for (const role of [Role.Follower, Role.Candidate, Role.Leader] as const) {
  const name = NAMES[role];
  Deno.test(`§5.1 a ${name} adopts a higher term and becomes a follower`, () => {
    const member = memberAs(role, 2);
    member.raw.step(message(MessageType.Append, 1, 2, { term: 3, index: 1, logTerm: 1 }));
    assertEquals([member.raw.term, member.raw.role, member.raw.leader], [3, Role.Follower, 2]);
  });

  Deno.test(`§5.1 a ${name} ignores an append of a stale term`, () => {
    const member = memberAs(role, 2);
    const before = member.raw.lastIndex;
    const entries = [entry(1, 2, "stale")];
    member.raw.step(message(MessageType.Append, 1, 2, { term: 1, index: 1, logTerm: 1, entries }));
    assertEquals(member.drain(), []);
    assertEquals([member.raw.term, member.raw.role, member.raw.lastIndex], [2, role, before]);
  });
}

Deno.test("§5.2 a replica starts as follower", () => {
  const member = new Member(1, newStorage(confState([1, 2, 3])));
  assertEquals([member.raw.role, member.raw.leader], [Role.Follower, 0]);
});

Deno.test("§5.2 a leader sends heartbeats at every interval", () => {
  const leader = memberAs(Role.Leader, 2);
  leader.raw.tick();
  const sent = leader.drain();
  assertEquals(sent.map((m) => [m.type, m.to, m.term]), [
    [MessageType.Heartbeat, 2, 2],
    [MessageType.Heartbeat, 3, 2],
  ]);
});

for (const role of [Role.Follower, Role.Candidate] as const) {
  Deno.test(`§5.2 a ${NAMES[role]}'s election timeout starts a campaign in a new term`, () => {
    const member = memberAs(role, 2);
    for (let i = 0; i < ELECTION_TICKS; i++) member.raw.tick();
    assertEquals([member.raw.term, member.raw.role], [3, Role.Candidate]);
    assertEquals(
      member.drain().map((m) => [m.type, m.to, m.term]),
      [[MessageType.Vote, 2, 3], [MessageType.Vote, 3, 3]],
    );
    assertEquals(member.storage.initialState().hardState.vote, 1, "it votes for itself");
  });
}

Deno.test("§5.2 a candidate needs a majority, and stays candidate without one", () => {
  const grants: [size: number, grants: number[], denials: number[], role: Role][] = [
    [1, [], [], Role.Leader],
    [3, [2], [], Role.Leader],
    [3, [], [2], Role.Candidate],
    [3, [], [2, 3], Role.Follower],
    [5, [2, 3], [], Role.Leader],
    [5, [2], [3, 4], Role.Candidate],
    [5, [2], [3, 4, 5], Role.Follower],
    [5, [], [], Role.Candidate],
  ];
  for (const [size, granted, denied, role] of grants) {
    const ids = Array.from({ length: size }, (_, i) => i + 1);
    const member = new Member(1, newStorage(confState(ids)));
    member.raw.campaign();
    member.drain();
    const vote = (from: number, reject: boolean) =>
      member.raw.step(message(MessageType.VoteResponse, 1, from, { term: 2, reject }));
    for (const id of denied) vote(id, true);
    for (const id of granted) vote(id, false);
    assertEquals(member.raw.role, role, `${size} voters, ${granted} for, ${denied} against`);
    assertEquals(member.raw.term, 2);
  }
});

Deno.test("§5.2 duplicate votes from one replica count once", () => {
  const member = new Member(1, newStorage(confState([1, 2, 3, 4, 5])));
  member.raw.campaign();
  member.drain();
  for (let i = 0; i < 3; i++) {
    member.raw.step(message(MessageType.VoteResponse, 1, 2, { term: 2 }));
  }
  assertEquals(member.raw.role, Role.Candidate);
});

Deno.test("§5.2 a replica votes once per term, first come first served", () => {
  for (const [votedFor, asking, reject] of [[0, 2, false], [2, 2, false], [2, 3, true]] as const) {
    const storage = newStorage(confState([1, 2, 3]));
    storage.setHardState({ term: 2, vote: votedFor, commit: 1 });
    const member = new Member(1, storage);
    member.raw.step(message(MessageType.Vote, 1, asking, { term: 2, index: 1, logTerm: 1 }));
    const [response] = member.drain();
    assertEquals(
      [response.type, response.to, response.reject],
      [MessageType.VoteResponse, asking, reject],
    );
  }
});

Deno.test("§5.2 a candidate becomes a follower when it discovers a leader in its term", () => {
  const candidate = memberAs(Role.Candidate, 2);
  candidate.raw.step(message(MessageType.Append, 1, 2, { term: 2, index: 1, logTerm: 1 }));
  assertEquals(
    [candidate.raw.role, candidate.raw.leader, candidate.raw.term],
    [Role.Follower, 2, 2],
  );
});

Deno.test("§5.2 election timeouts are randomized over [T, 2T)", () => {
  const seen = new Set<number>();
  for (let drawn = 0; drawn < ELECTION_TICKS; drawn++) {
    const member = new Member(1, newStorage(confState([1, 2, 3])), { random: () => drawn });
    let ticks = 0;
    while (member.raw.role === Role.Follower) {
      member.raw.tick();
      ticks++;
    }
    seen.add(ticks);
    assert(ticks >= ELECTION_TICKS && ticks < 2 * ELECTION_TICKS, `${ticks}`);
  }
  assertEquals(seen.size, ELECTION_TICKS);
});

Deno.test("§5.4.1 a vote is granted only if the candidate's log is at least as up to date", () => {
  // The local log has terms 1, 1, 2 at indexes 1 to 3.
  const cases: [logTerm: number, index: number, reject: boolean][] = [
    [2, 3, false],
    [2, 4, false],
    [3, 1, false],
    [2, 2, true],
    [1, 9, true],
  ];
  for (const [logTerm, index, reject] of cases) {
    const storage = newStorage(confState([1, 2]), [entry(1, 2), entry(2, 3)], 2);
    const member = new Member(1, storage);
    member.raw.step(message(MessageType.Vote, 1, 2, { term: 3, logTerm, index }));
    const [response] = member.drain();
    assertEquals(response.reject, reject, `log ending in ${logTerm}/${index}`);
  }
});

Deno.test("§5.4.1 a replica that lacks a committed entry cannot win an election", () => {
  const cluster = new Cluster([1, 2, 3]);
  cluster.elect(1);
  cluster.isolate(3);
  cluster.propose(1, "kept");
  cluster.pump();
  cluster.isolate(1);
  cluster.raw(3).campaign();
  cluster.pump();
  assert(cluster.raw(3).role !== Role.Leader);
  // Replica 2 has seen the failed candidate's term, so it campaigns in a higher term.
  cluster.elect(2);
  cluster.heal();
  cluster.tick(2);
  assertEquals([...cluster.members.values()].map((m) => m.appliedText()), [
    ["kept"],
    ["kept"],
    ["kept"],
  ]);
});

Deno.test("§6 vote requests are ignored for an election timeout after hearing from the leader", () => {
  const cluster = new Cluster([1, 2, 3], { checkQuorum: true });
  cluster.elect(1);
  const { term } = cluster.raw(2);
  cluster.raw(2).step(message(MessageType.Vote, 2, 3, { term: term + 5, index: 99, logTerm: 99 }));
  assertEquals([cluster.raw(2).term, cluster.get(2).drain()], [term, []]);
});

Deno.test("D§6.2 a leader steps down after an election timeout without a quorum", () => {
  const cluster = new Cluster([1, 2, 3], { checkQuorum: true });
  cluster.elect(1);
  cluster.isolate(1);
  cluster.tick(1, 2 * ELECTION_TICKS);
  assertEquals(cluster.raw(1).role, Role.Follower);

  const alive = new Cluster([1, 2, 3], { checkQuorum: true });
  alive.elect(1);
  alive.tick(1, 5 * ELECTION_TICKS);
  assertEquals(alive.raw(1).role, Role.Leader);
});

Deno.test("D§9.6 PreVote keeps a partitioned replica from disrupting the leader", () => {
  const cluster = new Cluster([1, 2, 3], { preVote: true, checkQuorum: true });
  cluster.elect(1);
  const { term } = cluster.raw(1);
  cluster.isolate(3);
  cluster.propose(1, "behind its back");
  cluster.pump();
  cluster.tick(3, 5 * ELECTION_TICKS);
  assertEquals([cluster.raw(3).role, cluster.raw(3).term], [Role.PreCandidate, term]);
  cluster.heal();
  cluster.tick(3, ELECTION_TICKS);
  cluster.tick(1);
  assertEquals(cluster.leaders(), [1]);
  assertEquals([...cluster.members.values()].map((m) => m.raw.term), [term, term, term]);
});

Deno.test("D§9.6 a granted pre-vote changes neither term nor vote", () => {
  const member = new Member(1, newStorage(confState([1, 2, 3])), { preVote: true });
  member.raw.step(message(MessageType.PreVote, 1, 2, { term: 2, index: 1, logTerm: 1 }));
  const [response] = member.drain();
  assertEquals(
    [response.type, response.term, response.reject],
    [MessageType.PreVoteResponse, 2, false],
  );
  assertEquals(member.storage.initialState().hardState, { term: 1, vote: 0, commit: 1 });
});

Deno.test("D§3.10 leadership is transferred without waiting for an election timeout", () => {
  const cluster = new Cluster([1, 2, 3], { preVote: true, checkQuorum: true });
  cluster.elect(1);
  cluster.raw(1).transferLeader(3);
  cluster.pump();
  assertEquals(cluster.leaders(), [3]);
});

Deno.test("D§3.10 a transfer first catches up the target and drops proposals", () => {
  const cluster = new Cluster([1, 2, 3]);
  cluster.elect(1);
  cluster.isolate(3);
  cluster.propose(1, "a");
  cluster.pump();
  cluster.raw(1).transferLeader(3);
  cluster.pump();
  assertEquals(cluster.raw(1).propose(new Uint8Array(1)).kind, "dropped");
  cluster.heal();
  cluster.tick(1);
  assertEquals(cluster.leaders(), [3]);
  assertEquals(cluster.get(3).appliedText(), ["a"]);
});

Deno.test("a postponed quorum check lets a leader wait longer, but not for ever", () => {
  const cluster = new Cluster([1, 2, 3], { checkQuorum: true });
  cluster.elect(1);
  cluster.isolate(1);
  const leaders = [3, 6].map((timeouts) => {
    for (let tick = 1; tick <= timeouts * ELECTION_TICKS; tick++) {
      if (tick % 3 !== 0) cluster.raw(1).postponeQuorumCheck();
      cluster.tick(1);
    }
    return cluster.leaders();
  });
  assertEquals(leaders, [[1], []]);
});

Deno.test("D§3.10 a transfer is aborted after an election timeout", () => {
  const cluster = new Cluster([1, 2, 3]);
  cluster.elect(1);
  cluster.isolate(3);
  cluster.propose(1, "a");
  cluster.raw(1).transferLeader(3);
  cluster.tick(1, ELECTION_TICKS);
  assertEquals(cluster.raw(1).leadTransferee, 0);
  cluster.propose(1, "b");
  cluster.pump();
  assertEquals(cluster.get(2).appliedText(), ["a", "b"]);
});

Deno.test("a transfer to a learner or a non-member is ignored", () => {
  const cluster = new Cluster([1, 2], {}, [3]);
  cluster.elect(1);
  cluster.raw(1).transferLeader(3);
  cluster.raw(1).transferLeader(9);
  assertEquals(cluster.raw(1).leadTransferee, 0);
});

Deno.test("a learner responds to vote requests but never campaigns", () => {
  const cluster = new Cluster([1, 2], {}, [3]);
  cluster.tick(3, 5 * ELECTION_TICKS);
  assertEquals(cluster.raw(3).role, Role.Follower);
  cluster.raw(3).step(message(MessageType.Vote, 3, 1, { term: 9, index: 1, logTerm: 1 }));
  const sent = cluster.get(3).drain();
  assertEquals(sent.map((m) => [m.type, m.reject]), [[MessageType.VoteResponse, false]]);
});

Deno.test("a replica with a committed, unapplied membership change does not campaign", () => {
  const change = { kind: "v1", type: ConfChangeType.AddVoter, replicaId: 4 } as const;
  const data = encodeConfChange({ ...change, context: NO_DATA });
  const storage = newStorage(confState([1, 2, 3]), [
    { term: 1, index: 2, type: EntryType.ConfChange, data },
  ]);
  storage.setHardState({ term: 1, vote: 0, commit: 2 });
  const member = new Member(1, storage);
  member.raw.campaign();
  assertEquals(member.raw.role, Role.Follower);
  member.drain();
  member.raw.campaign();
  assertEquals(member.raw.role, Role.Candidate);
});

Deno.test("a vote message advances the commit index only if the local log has that entry", () => {
  const committedAfter = (type: MessageType, commit: number, term: number) => {
    const member = new Member(1, newStorage(confState([1, 2, 3]), [entry(1, 2), entry(1, 3)], 1));
    member.raw.campaign();
    member.drain();
    const own = member.raw.status().term;
    const fields = {
      term: own,
      commit,
      rejectHint: term,
      reject: type === MessageType.VoteResponse,
    };
    member.raw.step(message(type, 1, 2, fields));
    return member.raw.status().committed;
  };
  for (const type of [MessageType.Vote, MessageType.VoteResponse]) {
    assertEquals(committedAfter(type, 3, 1), 3);
    assertEquals(committedAfter(type, 3, 2), 1, "the local entry has a different term");
    assertEquals(committedAfter(type, 9, 1), 1, "the entry is not in the local log");
    assertEquals(committedAfter(type, 0, 0), 1, "an older version sends no commit index");
  }
});
