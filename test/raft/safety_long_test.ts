// Tests Raft's safety properties (figure 3) under random faults: Election Safety, Log Matching,
// Leader Completeness and State Machine Safety. Also checks that reads are linearizable,
// acknowledgements are durable and a healed group makes progress.
//
// A failure prints its seed. Set PONTOON_TEST_SEED to start from that seed.

import { assert } from "@std/assert";
import { type GroupOptions, RandomGroup } from "./random_group.ts";
import { testSeed } from "../support/seed.ts";

const SEEDS = 24;
const STEPS = 20_000;

const KINDS: Record<string, Omit<GroupOptions, "seed">> = {
  "plain Raft": { options: {}, membership: false },
  "pre-vote and quorum check": {
    options: { preVote: true, checkQuorum: true },
    membership: false,
  },
  "membership changes": { options: { checkQuorum: true }, membership: true },
  "membership changes, pre-vote and quorum check": {
    options: { preVote: true, checkQuorum: true, disableProposalForwarding: true },
    membership: true,
  },
  "applying before local sync": {
    options: { preVote: true, checkQuorum: true, appliesUnstable: true },
    membership: true,
  },
  "silent commit updates": {
    options: { preVote: true, checkQuorum: true, silentCommitUpdates: true },
    membership: true,
  },
};

for (const [name, kind] of Object.entries(KINDS)) {
  Deno.test(`a group stays safe under random faults and recovers: ${name}`, () => {
    const first = testSeed();
    let elections = 0;
    let reads = 0;
    let changes = 0;
    for (let i = 0; i < SEEDS; i++) {
      const seed = (first + i) % 2 ** 31;
      try {
        const group = new RandomGroup({ seed, ...kind });
        group.run(STEPS);
        group.settle();
        elections += group.elections;
        reads += group.reads;
        changes += group.changes;
      } catch (error) {
        throw new Error(`${name}: PONTOON_TEST_SEED=${seed} fails`, { cause: error });
      }
    }
    console.log(
      `seeds ${first}..+${SEEDS}: ${elections} elections, ${reads} reads, ` +
        `${changes} membership changes applied`,
    );
    // Guard against a vacuous run.
    assert(elections >= SEEDS && reads > 0 && (changes > 0 || !kind.membership));
  });
}
