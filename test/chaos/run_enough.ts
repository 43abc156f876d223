// Test helper that executes a chaos run in this process, extending it until it has enough
// operations.

import type { RunOptions } from "../../chaos/options.ts";
import { run } from "../../chaos/run/run.ts";
import type { RunRecord } from "../../chaos/check/run_record.ts";

const TIME_LIMIT_MS_MAX = 60_000;
/** Matches the failed coverage checks that count calls. */
const TOO_FEW =
  /check failed: ((at least \d+ )?operations|read replicas|the clients at|the edge proxy)|^too few/;

/**
 * Options that give each nemesis one short turn, and then end the run as soon as the system serves
 * again. Unlike a time limit, they cannot end it before its faults on a busy machine.
 */
export const ONE_TURN = {
  schedule: "sequential",
  timeLimitMs: 1500,
  recoveryMs: 20_000,
  quietMs: [100, 300],
  faultMs: [400, 700],
} as const;

/**
 * Executes a run. If too few operations succeeded, as on a busy machine, triples the time and
 * retries. With `expectsViolation` it also does so after a pass, because a bug that strikes at random
 * can spare a short history.
 */
export async function runEnough(options: RunOptions, expectsViolation = false): Promise<RunRecord> {
  const out = Deno.makeTempDirSync({ prefix: "pontoon-chaos-" });
  try {
    for (let { timeLimitMs } = options;; timeLimitMs *= 3) {
      const record = await run({ ...options, timeLimitMs }, { out });
      const sawEnough = !TOO_FEW.test(record.reason) &&
        !(expectsViolation && record.valid !== false);
      if (sawEnough || 3 * timeLimitMs > TIME_LIMIT_MS_MAX) return record;
    }
  } finally {
    Deno.removeSync(out, { recursive: true });
  }
}
