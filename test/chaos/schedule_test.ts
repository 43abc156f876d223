// Tests of the fault scheduler: one fault at a time per layer, and every fault is healed.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { runNemeses } from "../../chaos/nemeses/schedule.ts";
import {
  findNemeses,
  MAIN_NEMESES,
  partitionBySupport,
  requiredSetup,
} from "../../chaos/nemeses/mod.ts";
import { seededRandom } from "../../chaos/base/random.ts";
import type { Fault, Layer, Nemesis, System } from "../../chaos/types.ts";

/** Placeholder system, which the stub nemeses never use. */
const SYSTEM = {} as System;

class Recorder {
  readonly active = new Map<string, Layer>();
  readonly overlaps = new Set<string>();
  strikes = 0;
  heals = 0;
  worst = 0;

  nemesis(name: string, layer: Layer, options: { fails?: boolean; bit?: boolean } = {}): Nemesis {
    return {
      name,
      summary: name,
      needs: [],
      layer,
      pace: { quietMs: [0, 5], faultMs: [0, 10] },
      inject: () => {
        this.strikes++;
        for (const other of this.active.values()) this.overlaps.add([layer, other].sort().join());
        const inLayer = [...this.active.values()].filter((other) => other === layer).length;
        this.worst = Math.max(this.worst, inLayer + 1);
        this.active.set(name, layer);
        return Promise.resolve({
          targets: ["n1"],
          detail: "done",
          verify: () =>
            options.fails
              ? Promise.reject(new Error("the runner failed"))
              : Promise.resolve({ bit: options.bit ?? true, detail: "felt" }),
          heal: () => {
            this.heals++;
            this.active.delete(name);
            return Promise.resolve();
          },
        });
      },
    };
  }
}

Deno.test("faults are sequential within a layer, concurrent across layers, and all healed", async () => {
  const recorder = new Recorder();
  const faults: Fault[] = [];
  const returned = await runNemeses({
    nemeses: [
      recorder.nemesis("a", "nodes"),
      recorder.nemesis("b", "nodes", { bit: false }),
      recorder.nemesis("c", "links"),
    ],
    system: SYSTEM,
    random: seededRandom(1),
    stopped: () => recorder.strikes > 40,
    onFault: (fault, place) => faults[place] = fault,
  });
  assertEquals(recorder.active.size, 0);
  assertEquals(recorder.strikes, recorder.heals);
  assertEquals(recorder.worst, 1);
  assert(recorder.overlaps.has("links,nodes"));
  assertEquals(faults, [...returned]);
  for (const fault of faults) {
    assert(fault.untilMs >= fault.atMs && fault.untilMs < Infinity);
    assertEquals(fault.bit, fault.kind !== "b");
    assertEquals(fault.detail, "done; felt");
  }
  // In each round, both nemeses of the layer run once.
  const turns = faults.filter(({ kind }) => kind !== "c").map(({ kind }) => kind);
  for (let i = 0; i + 1 < turns.length; i += 2) assert(turns[i] !== turns[i + 1]);
});

Deno.test("after an error, the scheduler heals all faults and rejects with that error", async () => {
  const recorder = new Recorder();
  await assertRejects(
    () =>
      runNemeses({
        nemeses: [recorder.nemesis("a", "nodes", { fails: true }), recorder.nemesis("b", "links")],
        system: SYSTEM,
        random: seededRandom(1),
        stopped: () => false,
      }),
    Error,
    "the runner failed",
  );
  assertEquals(recorder.active.size, 0);
  assertEquals(recorder.strikes, recorder.heals);
});

Deno.test("nemeses are resolved by name and matched to a system's abilities", () => {
  assertEquals(findNemeses(["none"]), []);
  assertEquals(findNemeses(["all", "kill"]), MAIN_NEMESES);
  assertEquals(findNemeses(["kill", "partition-ring"]).map(({ name }) => name), [
    "kill",
    "partition-ring",
  ]);
  assertEquals(new Set(MAIN_NEMESES.map(({ name }) => name)).size, MAIN_NEMESES.length);
  assertEquals(requiredSetup(findNemeses(["kill"])), { proxy: false, faulty: false, spares: 0 });
  assertEquals(requiredSetup(findNemeses(["all"])), {
    proxy: true,
    faulty: true,
    spares: 1,
    mayCutPower: true,
    proxiesClients: true,
  });
  const { can, cannot } = partitionBySupport(
    findNemeses(["kill", "power-cut"]),
    new Set(["processes"]),
  );
  assertEquals([can, cannot].map((list) => list.map(({ name }) => name)), [
    ["kill"],
    ["power-cut"],
  ]);
});

Deno.test("a sequential schedule repeats a fault that had no effect, but not for ever", async () => {
  const recorder = new Recorder();
  const kinds: string[] = [];
  await runNemeses({
    nemeses: [
      recorder.nemesis("missed", "nodes", { bit: false }),
      recorder.nemesis("hit", "nodes"),
    ],
    ...{ system: SYSTEM, random: seededRandom(1), isSequential: true },
    // A stop ends the wait for an effect, so each fault is stopped while it is active.
    stopped: () => recorder.active.size > 0 || kinds.includes("hit"),
    onFault: ({ kind }, place) => kinds[place] = kind,
  });
  assertEquals([kinds[0], kinds[1], kinds.at(-1)], ["missed", "missed", "hit"]);
});

Deno.test("a fault that stops a node has no effect if the node answers a call meanwhile", async () => {
  for (const answering of [[], ["n1"]]) {
    const recorder = new Recorder();
    const plain = recorder.nemesis("kill", "nodes");
    const [fault] = await runNemeses({
      nemeses: [{
        ...plain,
        inject: async () => ({ ...await plain.inject(), stopsTargets: true }),
      }],
      system: SYSTEM,
      random: seededRandom(1),
      stopped: () => recorder.heals > 0,
      listAnswering: () => answering,
    });
    assertEquals(
      [fault.bit, /n1 kept answering/.test(fault.detail)],
      [!answering[0], !!answering[0]],
    );
  }
});

Deno.test("a fault begins when the links are cut, however long the search for the leader took", async () => {
  const nodes = ["n1", "n2", "n3"].map((name) => ({ name }));
  let foundMs, cutMs;
  const leader = async () => {
    await new Promise((resolve) => setTimeout(resolve, 2));
    foundMs = performance.now();
    return nodes[0];
  };
  const links = { counters: () => ({}), set: () => cutMs ??= performance.now() };
  const [{ atMs }] = await runNemeses({
    nemeses: findNemeses(["partition-leader"]),
    system: { nodes, leader, links },
    pace: { quietMs: [0, 0] },
    random: seededRandom(1),
    stopped: () => cutMs !== undefined,
  });
  assert(foundMs <= atMs && atMs <= cutMs);
});
