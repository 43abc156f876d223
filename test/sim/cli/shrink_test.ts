// Tests schedule shrinking with a fake runner.

import { assert, assertEquals } from "@std/assert";
import { drawSchedule, type SimSchedule } from "../schedule.ts";
import { shrink } from "./shrink.ts";

/**
 * Fake runner that fails if a crash precedes a reset and there are puts and at least 7 operations.
 */
function breaks({ faults, options }: SimSchedule): Promise<string | undefined> {
  const crash = faults.findIndex(({ kind }) => kind === "crash");
  const reset = faults.findLastIndex(({ kind }) => kind === "reset");
  const failing = crash !== -1 && crash < reset && (options.operationsMax ?? 1000) >= 7 &&
    options.mix.put > 0;
  return Promise.resolve(failing ? "it" : undefined);
}

Deno.test("shrink() keeps only the faults and options that the failure needs", async () => {
  const drawn = drawSchedule(5, { nodes: 5, spares: 0, partitions: 3, lostNode: 2 });
  const schedule: SimSchedule = {
    ...drawn,
    faults: [
      ...drawn.faults,
      { atMs: 40, kind: "crash", node: 1, downMs: 1000 },
      { atMs: 50, kind: "pause", node: 1, durationMs: 50 },
      { atMs: 60, kind: "reset", from: 0, to: 2 },
      { atMs: 70, kind: "partition", left: [4], durationMs: 60 },
    ],
  };
  const sizes: number[] = [];
  const small = await shrink(schedule, "it", {
    runsMax: 10_000,
    stopped: () => false,
    run: breaks,
    onProgress: ({ faults }) => sizes.push(faults.length),
  });
  assertEquals(small.faults.map(({ kind }) => kind), ["crash", "reset"]);
  const { nodes, partitions, lostNode, clients, keys, operationsMax, safetyMs, mix } =
    small.options;
  assertEquals(
    { nodes, partitions, lostNode, clients, keys },
    { nodes: 3, partitions: 1, lostNode: -1, clients: 1, keys: 1 },
  );
  assert(operationsMax !== undefined && operationsMax >= 7 && operationsMax < 14);
  assert(safetyMs < 200, `the safety phase is still ${safetyMs} ms`);
  assertEquals(Object.entries(mix).filter(([, weight]) => weight > 0).map(([kind]) => kind), [
    "put",
  ]);
  assert(
    sizes.every((size, i) => i === 0 || size <= sizes[i - 1]),
    "the number of faults must never grow",
  );
});

Deno.test("shrink() drops the workloads of the general theme, and ends a permanent fault", async () => {
  const drawn = drawSchedule(5, { theme: "general" });
  const general = { ...drawn.options.general, workloads: ["ledger", "flushes", "pipelines"] };
  const loop = { atMs: 0, kind: "crash-loop", node: 0, lifeMs: 9, downMs: 9, durationMs: 2 ** 31 };
  const schedule = {
    ...drawn,
    options: { ...drawn.options, general },
    faults: [loop, ...drawn.faults],
  };
  const run = ({ faults, options }) =>
    Promise.resolve(
      faults[0]?.lifeMs === 9 && options.general.workloads.includes("flushes") ? "it" : "",
    );
  const { faults, options } = await shrink(schedule, "it", {
    runsMax: 400,
    stopped: () => false,
    run,
  });
  assertEquals(
    [faults.length, faults[0].durationMs <= 20, options.general.workloads],
    [1, true, [
      "flushes",
    ]],
  );
});

Deno.test("shrink() stops after runsMax runs and returns the best schedule so far", async () => {
  const schedule = drawSchedule(5);
  let runs = 0;
  const same = await shrink(schedule, "it", {
    runsMax: 10,
    stopped: () => false,
    run: () => Promise.resolve(++runs > 0 ? undefined : "it"),
  });
  assertEquals(same, schedule);
  assertEquals(runs, 10);
});
