// A node that records its event-loop stalls. A timer reads the main thread's CPU time; the difference
// between two ticks is how long heartbeats had to wait on a machine with a core to spare. Each long
// difference is appended to the file `DATA_DIRECTORY.stalls`, in milliseconds.

import process from "node:process";
import { startNode } from "../../../src/main.ts";

const TICK_MS = 2;
const RECORDED_MS_MIN = 10;

function threadCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

const path = `${Deno.args[Deno.args.indexOf("--data") + 1]}.stalls`;
const file = Deno.openSync(path, { create: true, append: true });
let lastMs = threadCpuMs();
Deno.unrefTimer(setInterval(() => {
  const nowMs = threadCpuMs();
  const stallMs = nowMs - lastMs;
  lastMs = nowMs;
  if (stallMs > RECORDED_MS_MIN) file.writeSync(new TextEncoder().encode(`${stallMs}\n`));
}, TICK_MS));
await startNode(Deno.args);
