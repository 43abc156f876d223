// Tests that a fault counts only with evidence that it happened, and that a partition has its name.

import { assert, assertEquals } from "@std/assert";
import { seededRandom } from "../../chaos/base/random.ts";
import { findSides, labelTargets } from "../../chaos/base/sides.ts";
import { findNemeses, NEMESES, runNemeses } from "../../chaos/nemeses/mod.ts";
import { SHAPES } from "../../chaos/nemeses/network_partitions.ts";
import { withMachines } from "../../chaos/systems/external_faults.ts";
import { noCounters } from "../../scripts/support/link_proxy/messages.ts";
import { sleep } from "../../scripts/support/wait.ts";

const NAMES = ["n1", "n2", "n3"];

/** Returns a system that accepts every order, although nothing happens in it. */
function createInertSystem(folder = "") {
  const nodes = NAMES.map((name) => ({
    ...{ name, running: false, dataDir: folder, logFile: `${folder}/log` },
    ...{ http: "127.0.0.1:0", directHttp: "127.0.0.1:0" },
  }));
  const done = () => Promise.resolve();
  const unseen = () => ({ bit: false, detail: "" });
  return {
    ...{ nodes, ends: [], features: new Set(), abilities: new Set(["unknown-files"]) },
    ...{ kill: done, pause: done, resume: done, restart: done, ready: done, terminate: () => 0 },
    leader: () => nodes[0],
    status: () => [{ term: 1, leader: "n1" }],
    links: { net: "netns", all: [], set: done, counters: noCounters },
    machines: {
      steer: done,
      // The clocks were already wrong before the fault.
      counters: () => ({ noSpaceErrors: 0, delayedSyncs: 0, failedSyncs: 0, wallErrorMs: 500 }),
      cutPower: () => ({ writes: 0, bytes: 0, directoryEntries: 0 }),
    },
    clientLinks: { set: done, counters: noCounters },
    membership: { spares: [], settled: done, drain: done, move: unseen },
    snapshots: { fillLog: unseen },
    sites: [{ name: "asia", roundTripMs: 0, peerLinks: [], links: [{ from: "n1", to: "e1" }] }],
    transferLeadership: unseen,
  };
}

Deno.test("no nemesis counts a fault in a system in which nothing happens", async () => {
  const counted = await Promise.all(NEMESES.map(async ({ name, inject }) => {
    const root = Deno.makeTempDirSync({ prefix: "pontoon-chaos-" });
    Deno.mkdirSync(`${root}/data`);
    Deno.writeTextFileSync(`${root}/data/log`, "");
    try {
      // The run ends soon, so that no nemesis waits for long. `replace` confirms its own steps.
      const endMs = performance.now() + (name === "replace" || name === "load-spike" ? -1 : 500);
      const fault = await inject({
        system: createInertSystem(`${root}/data`),
        random: seededRandom(1),
        stopped: () => performance.now() > endMs,
        isExclusive: true,
      });
      await sleep(200);
      const effect = await fault?.verify();
      await fault?.heal();
      return effect?.bit ? [name] : [];
    } finally {
      Deno.removeSync(root, { recursive: true });
    }
  }));
  assertEquals(counted.flat(), []);
});

Deno.test("a slow response does not pass for a wrong clock", async () => {
  const measure = async (offsetMs) => {
    const clock = async () => {
      const shownMs = Date.now() + offsetMs;
      await sleep(100);
      return shownMs;
    };
    const kind = await withMachines({ abilities: [], clock }, { locations: [] }, []);
    return (await kind.machines({ own: (node) => node }).counters({ name: "n1" })).wallErrorMs;
  };
  assertEquals(await measure(0), 0);
  assert(await measure(-60_000) < -30_000);
});

Deno.test("only a partition that splits the nodes into groups has sides", () => {
  const names = ["n1", "n2", "n3", "n4", "n5"];
  const label = (shape) => {
    const { links } = SHAPES[shape]({ names, leader: "n3", random: seededRandom(1) });
    return labelTargets({ targets: ["links"], sides: findSides(names, links) }).join();
  };
  assertEquals(["halves", "leader", "shattered", "ring", "bridge", "one-way"].map(label), [
    ...["n1 n2 | n3 n4 n5", "n3 | n1 n2 n4 n5", "n1 | n2 | n3 | n4 | n5"],
    ...["links", "links", "links"],
  ]);
});

Deno.test("the record of a partition has its sides, and that of another link fault has none", async () => {
  const faults = [];
  await runNemeses({
    nemeses: findNemeses(["partition-leader", "lost-replies"]),
    system: {
      ...createInertSystem(),
      links: { isWhole: true, set() {}, counters: noCounters },
    },
    random: seededRandom(1),
    isSequential: true,
    pace: { quietMs: [0, 0], faultMs: [0, 0] },
    stopped: () => faults.length === 2,
    onFault: (fault, place) => faults[place] = fault,
  });
  assertEquals(faults.map(({ sides }) => sides), [[["n1"], ["n2", "n3"]], undefined]);
});
