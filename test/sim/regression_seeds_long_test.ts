// Replays the seeds that have found a fault, in the store or in one of the simulator's checks.

import { assertEquals } from "@std/assert";
import { RunProcess } from "./run_process.ts";
import { drawSchedule } from "./schedule.ts";

const SEEDS = {
  950267: "a contended cross-partition read has time for its locking fallback",
  952305: "a stale read does not see a key expire that a prepared transaction rewrites",
  954057: "late moves have time to finish after the aftermath",
  956497: "a transaction that an abandoned partition has split has an unknown outcome",
  956596: "an election may move a lease's deadline beside a refused command",
  956799: "a leader may postpone deadlines",
  956859: "a transaction waits for a long write barrier instead of using up its time",
  957185: "a node links to peers whose machines lost power during a handshake",
  957793: "a reservation at a hung node leaves time for a retry",
  960129: "partition time may lead by the error between correct clocks",
};

for (const [seed, behaviour] of Object.entries(SEEDS)) {
  Deno.test(`${behaviour} (seed ${seed})`, async () => {
    const process = new RunProcess();
    try {
      assertEquals((await process.run(drawSchedule(Number(seed)))).failure, undefined);
    } finally {
      await process.end();
    }
  });
}
