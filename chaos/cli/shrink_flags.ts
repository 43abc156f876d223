// Turns `--shrink REPORT` into the command line of the run to repeat.
//
// A report may come from anyone, so it supplies only numbers and names, which are then validated like
// the user's own flags. Whatever selects a program, code or a machine comes from the user alone.

import { dirname } from "node:path";
import { UsageError } from "../base/flag_values.ts";
import { readAcceptedFindings } from "../campaign/accepted.ts";
import { isSameSystem } from "../campaign/finding_name.ts";
import { chooseAnomaly } from "../campaign/shrink.ts";
import type { RunResults } from "../check/run_record.ts";
import { listFlags, nameSystem, nemesesText } from "../options.ts";
import { COMMAND_PREFIX } from "../systems/program/command.ts";
import { type Flags, HTTP, parseFlags } from "./flags.ts";

/** The flags that a report may supply. */
const REPORTED_FLAGS: readonly string[] = [
  ...["nodes", "node-count", "partitions", "read-replicas", "site", "tiering", "net", "seed"],
  ...["consistency", "concurrency", "keys", "rate", "clients", "negative-balances", "availability"],
  ...["time-limit", "fault-duration", "fault-interval", "recovery-time", "failover-time"],
  ...["schedule", "lead-in-turn", "ready", "leader"],
  ...["latency", "latency-dist", "topology", "consistency-models", "max-txn-length"],
  ...["max-writes-per-key", "nemesis-interval"],
];

export interface ShrinkRequest {
  /** The command line, with the report's flags before the user's, which override them. */
  readonly args: readonly string[];
  readonly anomaly: string;
  readonly workload: string;
  readonly notes: readonly string[];
}

function readReport(path: string): RunResults {
  const dir = /(^|[\\/])(results\.json|index\.html)$/.test(path) ? dirname(path) : path;
  let results: RunResults;
  try {
    results = JSON.parse(Deno.readTextFileSync(`${dir}/results.json`));
  } catch {
    throw new UsageError(`--shrink needs the report of one run: cannot read ${dir}/results.json`);
  }
  if (results?.valid === false) return results;
  throw new UsageError(`--shrink needs the report of a violation: ${dir} has none`);
}

/** Returns whether a flag of the report suits the system and the machines that the user names. */
function isApplicable(name: string, { system = "", hosts, site, edge }: Flags): boolean {
  if (name === "ready" || name === "leader") return system.startsWith(COMMAND_PREFIX);
  if (name === "net" || name === "nodes") return hosts === undefined;
  if (name === "edge") return edge === undefined;
  return name === "site" ? site === undefined : REPORTED_FLAGS.includes(name);
}

function describeRun(results: RunResults, flags: Flags): ShrinkRequest {
  const { options } = results;
  const accepted = (flags.accept === undefined ? [] : readAcceptedFindings(flags.accept))
    .filter(({ system }) => isSameSystem(system, nameSystem(options)));
  const { anomaly, workload } = chooseAnomaly(results, accepted);
  const demand = (flag: string, value: string) =>
    new UsageError(
      `--shrink takes no command or code from a report, so give --${flag} again. ` +
        `The report has ${JSON.stringify(value)}`,
    );
  if ((flags.system ?? flags.bin) === undefined && options.system !== "pontoon") {
    throw demand("system", options.system);
  }
  if (flags.workload === undefined && workload !== HTTP.workload) {
    throw demand("workload", options.workload);
  }
  // A violation ends the faults, so the run may not have reached all of its nemeses.
  const injected = new Set(results.faults.map(({ kind }) => kind));
  const nemeses = options.nemeses.includes("all")
    ? [...injected].filter((kind) => kind !== "lost-host")
    : options.nemeses.filter((name) => injected.has(name));
  const own = options.faults?.find((fault) => nemeses.includes(fault.split(":")[0]!.trim()));
  if (own !== undefined && flags.fault === undefined) throw demand("fault", own);
  const reported = listFlags(options);
  return {
    args: [
      ...reported.filter(([name]) => isApplicable(name, flags))
        .map(([name, value]) => value === undefined ? `--${name}` : `--${name}=${value}`),
      `--nemesis=${nemesesText(nemeses)}`,
    ],
    anomaly: String(anomaly),
    workload: String(workload),
    notes: (["set", "hosts", "mutant"] as const)
      .filter((flag) => flags[flag] === undefined && reported.some(([name]) => name === flag))
      .map((flag) => `The report's run had --${flag}, which these runs lack unless you give it.`),
  };
}

/**
 * Reads the report that `--shrink` names. Returns undefined if the command line has no such flag.
 *
 * @throws UsageError
 */
export function parseShrinkRequest(args: readonly string[]): ShrinkRequest | undefined {
  const flags = parseFlags(args);
  if (flags.shrink === undefined || flags.help || flags.resume !== undefined) return undefined;
  const results = readReport(flags.shrink);
  try {
    const request = describeRun(results, flags);
    return {
      ...request,
      args: args.toSpliced(flags.hasMaelstromSyntax ? 1 : 0, 0, ...request.args),
    };
  } catch (cause) {
    if (!(cause instanceof TypeError)) throw cause;
    throw new UsageError(`--shrink cannot use ${flags.shrink}: its results.json is malformed`);
  }
}
