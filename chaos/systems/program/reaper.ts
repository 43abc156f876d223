// Entry point of the reaper, a watchdog process that kills leftover node processes when its stdin
// closes, even if the runner crashed. Its argument is the environment marker, and each input line
// is the PID of a process group leader.

import { TextLineStream } from "@std/streams";
import { ProcessTree } from "./process_tree.ts";

/** Interval between scans. Descendants must be found before their parents exit. */
const SCAN_INTERVAL_MS = 500;

const tree = new ProcessTree(Deno.args[0]!);
setInterval(() => tree.scan(), SCAN_INTERVAL_MS);
const lines = Deno.stdin.readable.pipeThrough(new TextDecoderStream())
  .pipeThrough(new TextLineStream());
for await (const line of lines) tree.add(Number(line));
await tree.kill();
Deno.exit(0);
