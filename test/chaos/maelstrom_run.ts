// Test helpers that run Maelstrom nodes with an in-process chaos runner.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { fileURLToPath } from "node:url";
import { DEFAULTS, type MaelstromOptions } from "../../chaos/maelstrom/options.ts";
import type { RunOptions } from "../../chaos/options.ts";
import type { RunRecord } from "../../chaos/check/run_record.ts";
import { lacks } from "../support/needs.ts";
import { runEnough } from "./run_enough.ts";

/** Directory of the test nodes. */
export const NODES = fileURLToPath(new URL("./maelstrom", import.meta.url));

export function runNodes(
  command: string,
  workload: string,
  options: Partial<RunOptions> = {},
  maelstrom: Partial<MaelstromOptions> = {},
  expectsViolation = false,
): Promise<RunRecord> {
  return runEnough({
    ...{ system: `maelstrom:${command}`, workload, nemeses: [], nodes: 3, concurrency: 6 },
    ...{ keys: 5, rate: 200, clients: "stick", net: "proxy", expect: [], timeLimitMs: 1500 },
    ...{ seed: 1, maelstrom: { ...DEFAULTS, ...maelstrom } },
    ...options,
  }, expectsViolation);
}

/** A test case: workload, injected bug and expected reason. With no bug (""), the run must pass. */
export type NodeCase = readonly [
  workload: string,
  mistake: string,
  reason: string,
  options?: Partial<RunOptions>,
];

export function testNodes(
  program: "python3" | "node",
  file: string,
  cases: readonly NodeCase[],
): void {
  const ignore = lacks(program);
  for (const [workload, mistake, expected, options] of cases) {
    Deno.test({
      name: `${workload} in ${program}${mistake === "" ? " passes" : `: "${mistake}" is found`}` +
        (options?.nemeses === undefined ? "" : `, with ${options.nemeses.join("+")}`),
      ignore,
      async fn() {
        const command = `${program} '${NODES}/${file}' ${workload} ${mistake}`;
        const { valid, reason } = await runNodes(command, workload, options, {}, mistake !== "");
        assertEquals(valid, mistake === "", reason);
        assertStringIncludes(reason, expected);
      },
    });
  }
}
