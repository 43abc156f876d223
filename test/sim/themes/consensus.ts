// Themes that aim frequent faults at the elections, reads and membership changes of one busy group.

import type { Fault, Target } from "../faults/faults.ts";
import { contended, lateFrames, LEADER, repeat, type Theme } from "./plot.ts";

/** Forces elections with slow syncs and redelivered messages. */
export const lateElections: Theme = (random, drawn) => {
  const options = {
    ...contended(random, drawn),
    nodes: random.pick([3, 5]),
    replication: 5,
    syncDelayMsMean: random.pick([5, 20]),
  };
  const faults = repeat(random, options, 350, (atMs): Fault[] => {
    const durationMs = 100 + random.int(700);
    switch (random.int(4)) {
      case 0:
        return [{ atMs, kind: "transfer", to: random.int(options.nodes) }];
      case 1:
        return [{ atMs, kind: "isolate", node: LEADER, lost: "both", durationMs }];
      case 2: {
        const delayMs = 50 + random.int(300);
        const node: Target = random.chance(0.5) ? LEADER : random.int(options.nodes);
        return [{ atMs, kind: "slow-sync", node, delayMs, durationMs }];
      }
      default:
        return [{ atMs, kind: "crash", node: LEADER, downMs: 20 + random.int(200) }];
    }
  });
  return { options, faults: [...lateFrames(random, options), ...faults] };
};

/** Adds and removes members while leaders change. */
export const movesUnderElections: Theme = (random, drawn) => {
  const options = {
    ...contended(random, drawn),
    nodes: 5,
    spares: 2,
    partitions: random.pick([1, 2, 3]),
    deadAfterMs: 1000,
    safetyMs: 6000,
  };
  const churn = repeat(random, options, 250, (atMs): Fault[] => {
    const node: Target = { leaderOf: random.int(options.partitions + 1) };
    const durationMs = 100 + random.int(800);
    switch (random.int(4)) {
      case 0:
        return [{ atMs, kind: "transfer", to: random.int(3) }];
      case 1:
        return [{ atMs, kind: "isolate", node, lost: random.pick(["both", "sent"]), durationMs }];
      case 2:
        return [{ atMs, kind: "isolate", node: random.int(5), lost: "both", durationMs }];
      default:
        return [{ atMs, kind: "crash", node, downMs: 20 + random.int(300) }];
    }
  });
  const moves: Fault[] = [
    { atMs: random.int(800), kind: "join", node: 3 },
    { atMs: random.int(1500), kind: "join", node: 4 },
    { atMs: 1500 + random.int(2000), kind: "remove", node: random.int(3) },
  ];
  return { options, faults: [...moves, ...churn] };
};

/**
 * Sends forwarded reads to leaders that must not count their votes: a deposed leader that still
 * reaches one of four followers, and a leader that was reelected while the read was in transit.
 */
export const forwardedReads: Theme = (random, drawn) => {
  const { beginsOld: _, ...rest } = drawn;
  const nodes = random.pick([3, 5]);
  const options = {
    ...contended(random, rest),
    nodes,
    replication: 5,
    mix: { ...drawn.mix, get: 3, put: 1 },
    networkDelayMsMean: random.pick([1, 5]),
    syncDelayMsMean: random.pick([1, 5, 20]),
  };
  const faults = repeat(random, options, 1200, (atMs): Fault[] => {
    const leader = random.int(nodes);
    const [follower, interim] = [(leader + 1) % nodes, (leader + 2) % nodes];
    const elect: Fault = { atMs, kind: "transfer", to: leader };
    if (nodes === 5 && random.chance(0.5)) {
      const left = [leader, follower];
      return [elect, { atMs: atMs + 200, kind: "partition", left, durationMs: 900 }];
    }
    const delayMs = 200 + random.int(300);
    return [
      elect,
      { atMs: atMs + 150, kind: "slow-link", from: follower, to: leader, delayMs, durationMs: 600 },
      { atMs: atMs + 250, kind: "transfer", to: interim },
      { atMs: atMs + 300 + random.int(100), kind: "transfer", to: leader },
    ];
  });
  return { options, faults };
};
