// Fills clusters by growth, and requires that each remedy of the manual restores writes.

import { assertEquals } from "@std/assert";
import { RunProcess } from "../../cli/run_process.ts";
import { drawSchedule } from "../../schedule.ts";
import { REMEDIES, withFilling } from "./theme.ts";

const MiB = 1024 * 1024;
const SEED = 1;

const withEachRemedy = (scene) => REMEDIES.map((remedy) => ({ ...scene, remedy }));
const withPowerCuts = (length, scene) =>
  Array.from({ length }, (_, i) => ({ ...scene, powerCut: { node: 0, call: i + 1 } }));

/** The scenes of each behaviour. By default, a fifth of one partition is deleted. */
const SCENES = {
  "each remedy rescues disks whose partition is larger than the minimum room": withEachRemedy({
    disksMiB: [3, 3, 3],
  }),
  "each remedy rescues unequal disks, which consumers can drain": [
    ...withEachRemedy({ disksMiB: [2, 2.5, 4], partitions: 2, drains: true }),
    { disksMiB: [2, 2.5, 4], partitions: 2, drains: true, isTiered: true },
  ],
  "deleting helps, whoever has taken the space and however late it is freed": [
    { disksMiB: [9], foreignPerByte: 4 },
    { disksMiB: [5], commitMs: 30_000 },
    { disksMiB: [2, 2, 3], isShared: true, drains: true },
  ],
  "workers' results do not take the space that cleaning needs": [
    { disksMiB: [4], resultBytes: 32_768, drains: true },
    { disksMiB: [4, 4, 9], resultBytes: 32_768, drains: true },
    { disksMiB: [4], resultBytes: 3000, valueBytes: 4096 },
  ],
  "workers that rewrite cold values do not take the space that compaction needs": [
    {
      disksMiB: [3, 3, 3],
      partitions: 4,
      isTiered: true,
      valueBytes: 8192,
      resultBytes: 1,
      drains: true,
    },
  ],
  "a tiered node receives the replicas for which placement has found room": [
    { disksMiB: [2.8, 2.8, 2.8], partitions: 4, isTiered: true, addsSmallDisk: true },
  ],
  "a flood does not take the space that cleaning needs": [
    { disksMiB: [7] },
    { disksMiB: [6], partitions: 4 },
    { disksMiB: [4, 4.5, 6], partitions: 2 },
    { disksMiB: [2.5, 2.5, 3], partitions: 2, isTiered: true },
  ].map((scene) => ({ ...scene, isFlooded: true })),
  "a restart does not let the data take the space that cleaning needs": [
    { disksMiB: [7], restarts: true },
  ],
  "nodes without a free byte start, and can be flushed": [[4], [3, 3, 3]].flatMap((disksMiB) =>
    [false, true].map((restarts) => (
      { disksMiB, partitions: 2, remedy: "flush", isHogged: true, restarts }
    ))
  ),
  "a node recovers if it loses power at any disk call of its cleaning": withPowerCuts(30, {
    disksMiB: [2],
  }),
  "a node without a free byte recovers if it loses power during a flush": withPowerCuts(24, {
    disksMiB: [3],
    remedy: "flush",
    isHogged: true,
  }),
};

/** Seeds that have found a fault, all on plain file systems. */
const SEEDS = {
  "a restarted node is ready although its leaders' snapshots do not fit": 940541,
  "a node that has twice lost every free byte recovers once it gets space": 951308,
};

function createSchedule({ disksMiB, partitions = 1, ...rest }) {
  const schedule = drawSchedule(SEED, { theme: "filled-disks" });
  const disksBytes = disksMiB.map((sizeMiB) => sizeMiB * MiB);
  const filling = { disksBytes, valueBytes: 16_384, ttlSeconds: 10, remedy: "delete", ...rest };
  return { ...schedule, options: withFilling(schedule.options, partitions, filling) };
}

Deno.test("full disks can be rescued", async (t) => {
  // Only a child process can shrink limits. All scenes share it, because its warm-up is costly.
  const process = new RunProcess();
  const play = (name, schedule) =>
    t.step(name, async () => assertEquals((await process.run(schedule)).failure, undefined));
  try {
    for (const [name, scenes] of Object.entries(SCENES)) {
      for (const scene of scenes) {
        await play(`${name}: ${JSON.stringify(scene)}`, createSchedule(scene));
      }
    }
    for (const [name, seed] of Object.entries(SEEDS)) {
      const schedule = drawSchedule(seed);
      Object.assign(schedule.options.filling, {
        commitMs: 0,
        isShared: false,
        foreignPerByte: 0,
        resultBytes: 0,
      });
      await play(`${name}: seed ${seed}`, schedule);
    }
  } finally {
    await process.end();
  }
});
