// Runs each mutation testing attempt in a separate process with the flags of `deno task sim`, so
// that a mutant that hangs or crashes V8 affects only its own attempt.

import { simArguments } from "../sim/cli/launch.ts";
import type { Attempt, Outcome } from "./attempt.ts";

/** Extra time beyond the attempt's limit for startup, the last run and shrinking. */
const GRACE_MS = 90_000;

/** An attempt that timed out, crashed or was interrupted. */
export interface Broken {
  readonly kind: "broken";
  readonly reason: string;
}

/** Runs `attempt` in the tree at `folder`. Aborting `stop` terminates it. */
export async function runAttempt(
  folder: string,
  attempt: Attempt,
  stop?: AbortSignal,
): Promise<Outcome | Broken> {
  const limit = AbortSignal.timeout(attempt.minutes * 60_000 + GRACE_MS);
  const signal = stop === undefined ? limit : AbortSignal.any([limit, stop]);
  const child = new Deno.Command(Deno.execPath(), {
    args: simArguments(folder, "test/mutants/attempt.ts"),
    cwd: folder,
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
    signal,
  }).spawn();
  const output = child.output();
  const writer = child.stdin.getWriter();
  try {
    await writer.write(new TextEncoder().encode(JSON.stringify(attempt)));
    await writer.close();
  } catch {
    // The process exited before reading its input. Its exit status is reported below.
  }
  const { code, stdout, stderr } = await output;
  const decoder = new TextDecoder();
  const last = decoder.decode(stdout).trim().split("\n").at(-1) ?? "";
  if (code === 0) return JSON.parse(last);
  const words = decoder.decode(stderr).trim().split("\n").slice(0, 6).join("\n");
  if (stop?.aborted) return { kind: "broken", reason: "interrupted" };
  return { kind: "broken", reason: limit.aborted ? "timed out" : words };
}
