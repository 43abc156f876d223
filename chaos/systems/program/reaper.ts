// Entry point of the reaper, a watchdog process that kills leftover node processes when its stdin
// closes, even if the runner crashed. Its argument is the environment marker. Each input line is
// the PID of a process group leader, or "done" if the runner will start no other process.

import { TextLineStream } from "@std/streams";
import { sleep } from "../../base/sleep.ts";
import { ProcessTree } from "./process_tree.ts";

/** Interval between scans. Descendants must be found before their parents exit. */
const SCAN_INTERVAL_MS = 500;

const tree = new ProcessTree(Deno.args[0]!);
setInterval(() => tree.scan(), SCAN_INTERVAL_MS);
const lines = Deno.stdin.readable.pipeThrough(new TextDecoderStream())
  .pipeThrough(new TextLineStream());
let isDone = false;
for await (const line of lines) {
  if (line === "done") isDone = true;
  else tree.add(Number(line));
}
await tree.kill();
if (!isDone) {
  // The runner may have died while it started a process, whose marker shows only after its `exec`.
  // A new tree also reads the processes that the first has found unrelated.
  await sleep(SCAN_INTERVAL_MS);
  await new ProcessTree(Deno.args[0]!).kill();
}
Deno.exit(0);
