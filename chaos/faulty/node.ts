// Entry point of a Pontoon node with clock and disk fault injection. It takes the same arguments as
// `src/main.ts`, but `--data` is required. See `control_file.ts` for how faults are controlled, and
// `power_cut.ts` for the loss of unsynced writes.

import { startNode } from "../../src/main.ts";
import { FaultyClock } from "./faulty_clock.ts";
import { FaultyDisk } from "./faulty_disk.ts";
import { Machine } from "./control_file.ts";
import { UndoJournal } from "./undo_journal.ts";

const dataDir = Deno.args[Deno.args.indexOf("--data") + 1];
if (dataDir === undefined || !Deno.args.includes("--data")) {
  console.error("A faulty node requires --data DIR");
  Deno.exit(64);
}

await startNode(Deno.args, (platform) => {
  const machine = new Machine(dataDir);
  const disk = new FaultyDisk(platform.disk, dataDir, machine, new UndoJournal(dataDir));
  const clock = new FaultyClock(platform.clock, machine);
  machine.startPolling();
  return { ...platform, disk, clock };
});
