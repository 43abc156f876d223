// Fills clusters by growth, and requires that each remedy of the manual restores writes.

import { assertEquals } from "@std/assert";
import { RunProcess } from "../../cli/run_process.ts";
import { runSeeds } from "../../fixed_seeds/seeds.ts";
import { drawSchedule } from "../../schedule.ts";
import { REMEDIES, withFilling } from "./theme.ts";

const MiB = 1024 * 1024;
const SEED = 1;

/** Runs each scene as a step. A child process can shrink limits. */
async function play(t, scenes) {
  const process = new RunProcess();
  const schedule = drawSchedule(SEED, { theme: "filled-disks" });
  try {
    for (const { disksMiB, partitions, ...rest } of scenes) {
      await t.step(JSON.stringify({ disksMiB, partitions, ...rest }), async () => {
        const disksBytes = disksMiB.map((sizeMiB) => sizeMiB * MiB);
        const filling = { disksBytes, valueBytes: 8192, isHogged: false, restarts: false, ...rest };
        const options = withFilling(schedule.options, partitions, filling);
        assertEquals((await process.run({ ...schedule, options })).failure, undefined);
      });
    }
  } finally {
    await process.end();
  }
}

Deno.test("each remedy rescues disks whose partition is larger than the minimum room", (t) =>
  play(t, REMEDIES.map((remedy) => ({ disksMiB: [5, 5, 5], partitions: 1, remedy }))));

Deno.test("each remedy rescues unequal disks", (t) =>
  play(t, REMEDIES.map((remedy) => ({ disksMiB: [4, 5, 7], partitions: 2, remedy }))));

Deno.test("consumers can drain unequal disks", (t) =>
  play(
    t,
    [false, true].map((isTiered) => (
      { disksMiB: [4, 5, 7], partitions: 2, remedy: "delete", drains: true, isTiered }
    )),
  ));

Deno.test("a flood does not take the space that cleaning needs", (t) =>
  play(
    t,
    [
      { disksMiB: [7], partitions: 1 },
      { disksMiB: [6], partitions: 4 },
      { disksMiB: [4, 5, 7], partitions: 2 },
      { disksMiB: [4, 4, 5], partitions: 2, isTiered: true },
    ].map((scene) => ({ ...scene, remedy: "delete", isFlooded: true })),
  ));

Deno.test("a restart does not let the data take the space that cleaning needs", (t) =>
  play(t, [{ disksMiB: [7], partitions: 1, remedy: "delete", restarts: true }]));

Deno.test("a restarted node is ready although its leaders' snapshots do not fit", (t) =>
  runSeeds(t, [940541]));

Deno.test("nodes without a free byte start, and can be flushed", (t) =>
  play(
    t,
    [[5], [5, 5, 5]].flatMap((disksMiB) =>
      [false, true].map((restarts) => (
        { disksMiB, partitions: 2, remedy: "flush", isHogged: true, restarts }
      ))
    ),
  ));

Deno.test("a node recovers if it loses power at any disk call of its cleaning", async (t) => {
  const scene = { disksMiB: [3], partitions: 1, remedy: "delete" };
  const cutAt = (call) => ({ ...scene, powerCut: { node: 0, call } });
  await play(t, Array.from({ length: 30 }, (_, i) => cutAt(i + 1)));
});

Deno.test("a node without a free byte recovers if it loses power during a flush", async (t) => {
  const scene = { disksMiB: [3], partitions: 1, remedy: "flush", isHogged: true };
  const cutAt = (call) => ({ ...scene, powerCut: { node: 0, call } });
  await play(t, Array.from({ length: 24 }, (_, i) => cutAt(i + 1)));
});
