// Child process of `RunProcess`. It reads one JSON schedule per line from stdin and prints one JSON
// result per line. It exits when stdin closes, which happens if the parent dies.

import { TextLineStream } from "@std/streams";
import { runInProcess } from "./campaign.ts";

// A terminal signals the entire process group. Leave the handling to the parent.
for (const signal of ["SIGINT", "SIGTERM"] as const) Deno.addSignalListener(signal, () => {});
// Reserve stdout for results.
const print = console.log;
console.log = console.error;

async function handleRequest(request: string): Promise<void> {
  const result = await runInProcess(JSON.parse(request));
  print(JSON.stringify({ ...result, lines: undefined, recorder: undefined, calls: undefined }));
}

const requests = Deno.stdin.readable.pipeThrough(new TextDecoderStream())
  .pipeThrough(new TextLineStream());
for await (const request of requests) {
  // Do not await, so that EOF is noticed during a run. The parent sends one schedule at a time.
  handleRequest(request);
}
Deno.exit();
