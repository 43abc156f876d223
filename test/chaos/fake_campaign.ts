// Test helper that runs the campaign of a command line with made-up results and a fake clock.

import type { Campaign } from "../../chaos/campaign/campaign.ts";
import { listTestCases } from "../../chaos/campaign/ci_cases.ts";
import { describeUnreportedRun, saveCampaign } from "../../chaos/campaign/folder.ts";
import { runCampaign } from "../../chaos/campaign/runner.ts";
import { formatConclusion, summarizeCampaign } from "../../chaos/campaign/summary.ts";
import { parseCommand } from "../../chaos/cli/cli_options.ts";
import { planCommand } from "../../chaos/cli/open_campaign.ts";
import { parseShrinkRequest } from "../../chaos/cli/shrink_flags.ts";
import { runName, type RunOptions } from "../../chaos/options.ts";
import { CAPABILITIES } from "../../chaos/systems/capabilities.ts";

/** Time that a fake run takes beyond its limit. */
export const OVERHEAD_MS = 2000;

export function plan(...args: string[]): Campaign {
  const shrink = parseShrinkRequest(args);
  return planCommand(parseCommand(shrink?.args ?? args, () => 1), args, shrink);
}

/** Returns the results of a run that found `anomalies`. */
export function violation(...anomalies: string[]) {
  return {
    valid: false,
    reason: `found ${anomalies}`,
    anomalies: {
      headline: `${anomalies[0]}: <example>.`,
      counts: Object.fromEntries(anomalies.map((name) => [name, 1])),
      kinds: anomalies.map((anomaly) => ({ anomaly, example: `${anomaly}.` })),
    },
  };
}

/**
 * Runs `campaign`. A run holds, and a canary is caught, unless `resultOf` returns other results.
 * `interruptAt` is the number of the run that Ctrl-C hits, and `dir` gets the runs' results.
 * `unavailable` returns the features whose probes get 503 in the run with that number.
 */
export async function execute(
  campaign: Campaign,
  resultOf: (options: RunOptions) => object = () => ({}),
  {
    interruptAt = Infinity,
    offers = CAPABILITIES.program.features,
    dir = undefined,
    unavailable = (_run: number) => [],
  } = {},
) {
  const runs: RunOptions[] = [];
  const lines: string[] = [];
  const interrupt = new AbortController();
  let nowMs = 0;
  let active = 0;
  let activeMax = 0;
  await runCampaign(campaign, {
    async run(planned, attempt) {
      planned.startedAt = crypto.randomUUID();
      const isAsked = (feature) => attempt.probes?.includes(feature) ?? true;
      const undecided = unavailable(runs.length + 1).filter(isAsked);
      const offered = offers.filter((one) => isAsked(one) && !undecided.includes(one));
      const options = { ...attempt.options, ...attempt.onOffers?.(offered, undecided) };
      planned.path = runName(options);
      runs.push(options);
      if (runs.length === interruptAt) interrupt.abort();
      const results = {
        ...describeUnreportedRun(options, planned.startedAt, { valid: true, reason: "" }),
        counts: { ok: 9, fail: 0, info: 0 },
        ...planned.isCanary && violation("stale read"),
        ...resultOf(options),
        ...interrupt.signal.aborted && { valid: "unknown", interrupted: true },
      };
      if (results.valid === false) results.checked ??= options.workload.split("+");
      nowMs += options.timeLimitMs + OVERHEAD_MS;
      activeMax = Math.max(activeMax, ++active);
      await Promise.resolve();
      active--;
      if (dir !== undefined) {
        Deno.mkdirSync(`${dir}/${planned.path}`, { recursive: true });
        Deno.writeTextFileSync(`${dir}/${planned.path}/results.json`, JSON.stringify(results));
      }
      return results;
    },
    onRunEnd() {},
    signal: interrupt.signal,
    now: () => nowMs,
    print: (line) => lines.push(line),
    clockObstacle: (system) => system.includes("go-store") ? "it is a Go program" : undefined,
    powerObstacle: (system) => system.includes("rootless") ? "they need root" : undefined,
  });
  const summary = summarizeCampaign(campaign);
  const output = [...lines, ...formatConclusion(campaign, "reports/campaign-1")].join("\n");
  return { campaign, summary, valid: summary.valid, runs, output, nowMs, activeMax };
}

/** Declares a test that gets the path of a campaign's folder in a temporary `--out`. */
export function testInFolder(name: string, test: (dir: string) => Promise<void> | void): void {
  Deno.test(name, async () => {
    const out = Deno.makeTempDirSync();
    try {
      await test(`${out}/campaign-1`);
    } finally {
      Deno.removeSync(out, { recursive: true });
    }
  });
}

export async function executeAndSave(dir, campaign, resultOf?, more = {}) {
  const done = await execute(campaign, resultOf, { dir, ...more });
  saveCampaign(campaign, dir);
  return done;
}

export const isCanary = ({ system }) => system.startsWith("wrong-");
export const ifReal = (resultOf) => (options) => isCanary(options) ? {} : resultOf(options);
export const listCases = ({ campaign, summary }) => listTestCases(campaign, summary, "out");
