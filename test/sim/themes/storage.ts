// Themes that aim frequent faults at the WAL, at snapshots and at whole disks.

import type { Fault } from "../faults/faults.ts";
import type { SimOptions } from "../schedule.ts";
import { contended, LEADER, repeat, type Theme } from "./plot.ts";

/** Cuts the power repeatedly, including right after a restart, with small WAL segments. */
export const powerCuts: Theme = (random, drawn) => {
  const options = {
    ...contended(random, drawn),
    partitions: random.pick([1, 3]),
    syncDelayMsMean: random.pick([1, 5, 20]),
    segmentSizeBytes: random.pick([24, 48]) * 1024,
    snapshotLogBytes: random.pick([8, 200]) * 1024,
  };
  const faults = repeat(random, options, 600, (atMs): Fault[] => {
    const downMs = 10 + random.int(100);
    const node = random.int(3);
    switch (random.int(4)) {
      case 0: {
        const cut = atMs + random.int(60);
        return [
          { atMs, kind: "sync-failure", node, downMs, power: true },
          { atMs: cut, kind: "power-cut", node, downMs, silent: false },
        ];
      }
      case 1: {
        const again = atMs + downMs + random.int(150);
        return [
          { atMs, kind: "power-cut", node, downMs, silent: false },
          { atMs: again, kind: "power-cut", node, downMs, silent: false },
        ];
      }
      default:
        return [{ atMs, kind: "crash-all", power: true, downMs }];
    }
  });
  return { options, faults };
};

/**
 * Makes replicas lag or lose their state while leaders compact their logs, which forces snapshots.
 */
export const lateSnapshots: Theme = (random, drawn) => {
  const options = {
    ...contended(random, drawn),
    keys: 6,
    snapshotLogBytes: 8 * 1024,
    logWindowBytes: random.pick([2, 8, 32]) * 1024,
    mix: { ...drawn.mix, put: 1, delete: 0.8 },
  };
  const faults = repeat(random, options, 1200, (atMs): Fault[] => {
    const behind = random.int(3);
    const others = [(behind + 1) % 3, (behind + 2) % 3];
    const durationMs = 700 + random.int(600);
    const restarts = others.flatMap((node, i): Fault[] => [
      { atMs: atMs + 300 + 150 * i, kind: "snapshot", node },
      { atMs: atMs + 400 + 150 * i, kind: "crash", node, downMs: 20 },
    ]);
    return [{ atMs, kind: "isolate", node: behind, lost: "both", durationMs }, ...restarts];
  });
  if (!random.chance(0.6)) return { options, faults };
  const node = random.int(3);
  const atMs = 1500 + random.int(2000);
  const rot: Fault = {
    atMs,
    kind: "rot",
    node,
    file: "snapshot",
    power: false,
    downMs: 50 + random.int(300),
    places: [random.float()],
  };
  // Take a fresh snapshot to corrupt, so that the peer that repairs it often has only an older one.
  const own: Fault = { atMs: atMs - 100 - random.int(400), kind: "snapshot", node };
  return { options, faults: [...faults, own, rot] };
};

/** Preallocates WAL segments on intermittently full disks, with power cuts. */
export const outOfRoom: Theme = (random, drawn) => {
  const options = {
    ...contended(random, drawn),
    syncDelayMsMean: random.pick([1, 5]),
    segmentSizeBytes: random.pick([16, 24]) * 1024,
  };
  const faults = repeat(random, options, 200, (atMs): Fault[] => {
    const node = random.int(3);
    const downMs = 10 + random.int(100);
    if (random.chance(0.7)) {
      return [{ atMs, kind: "sync-failure", node, downMs, power: false, unused: true }];
    }
    if (random.chance(0.7)) return [{ atMs, kind: "crash-all", power: true, downMs }];
    const freeBytes = random.pick([0, 10_000]);
    return [
      { atMs, kind: "disk-full", node, freeBytes, durationMs: 100 + random.int(500) },
      { atMs: atMs + random.int(50), kind: "crash", node, downMs },
    ];
  });
  return { options, faults };
};

/** Replaces every disk in turn, as soon as each node is safe to stop, while leaders change. */
export const replacedDisks: Theme = (random, drawn) => {
  const options: SimOptions = {
    ...drawn,
    nodes: 3,
    spares: 0,
    partitions: random.pick([1, 3]),
    clients: 4,
    operationsPerSecond: 40,
    coordinators: 0,
    listAppenders: 0,
    snapshotLogBytes: random.pick([8, 48, 200]) * 1024,
    safetyMs: 12_000,
    lostNode: -1,
  };
  const replaced = Array.from({ length: 6 }, (_, i): Fault => {
    const atMs = i < 3 ? 0 : 6000;
    return { atMs, kind: "replace", node: i % 3, downMs: 10 + random.int(300) };
  });
  const faults = repeat(random, options, 1500, (atMs): Fault[] => {
    const node = random.int(3);
    switch (random.int(4)) {
      case 0:
        return [{ atMs, kind: "transfer", to: node }];
      case 1:
        return [{ atMs, kind: "crash", node, downMs: 20 + random.int(300) }];
      case 2:
        return [{ atMs, kind: "slow-sync", node, delayMs: 50 + random.int(300), durationMs: 500 }];
      default:
        return [{ atMs, kind: "pause", node: LEADER, durationMs: 100 + random.int(900) }];
    }
  });
  return { options, faults: [...replaced, ...faults] };
};
