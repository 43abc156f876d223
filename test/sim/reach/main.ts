// Entry point of `deno task sim:reach`, which runs a campaign and reports what it reached.

import { SIZE_LIMITS } from "../limits/names.ts";
import { UNREACHABLE } from "../limits/unshrunk.ts";
import { listAddedLines, selectAdded } from "./added_lines.ts";
import { listUnreached, sumByFolder } from "./coverage.ts";
import { measureReach, type Reach } from "./measure.ts";
import { BUG_PROBES } from "./probes.ts";

const HELP = `Usage: deno task sim:reach [options of a deno task sim campaign]

Runs a campaign, then prints the line coverage of src/ by folder, and the number of seeds that
reached each limit and each fixed bug. The exit code is that of the campaign.

  --unreached FOLDER  Also list the lines of this folder that no seed ran
  --since COMMIT      Also list the lines of the data paths that are new since this commit, and
                      that no seed ran
  --record            The same as --theme whole-api --seeds 1..30 --stop-after 30`;

/** Flags of `deno task sim` that do not start a new campaign on the unmodified source. */
const UNSUPPORTED = /^--(help|seed|schedule|resume|mutant)(=|$)/;
const SAMPLE = ["--theme", "whole-api", "--seeds", "1..30", "--stop-after", "30"];
const EXIT_USAGE = 64;

/** Removes the option `name` from `args` and returns its value. */
function takeOption(args: string[], name: string): string | undefined {
  const at = args.indexOf(name);
  if (at < 0) return undefined;
  const [, value] = args.splice(at, 2);
  if (value === undefined) throw new Error(`Cannot parse ${name}: it needs a value`);
  return value;
}

function printReach({ seeds, reached, lines, stale }: Reach): void {
  for (const names of [SIZE_LIMITS, BUG_PROBES.map(({ name }) => name)]) {
    for (const name of names) {
      const count = reached.get(name) ?? 0;
      const reason = count === 0 && UNREACHABLE.has(name) ? `: ${UNREACHABLE.get(name)}` : "";
      console.log(`${name.padEnd(40)}reached in ${count} of ${seeds} seeds${reason}`);
    }
    const missed = names.filter((name) => !reached.has(name));
    const unexplained = missed.filter((name) => !UNREACHABLE.has(name));
    console.log(
      `${names.length - missed.length} of ${names.length} reached; ` +
        `${missed.length - unexplained.length} have a reason; ${unexplained.length} were missed` +
        `${unexplained.length > 0 ? `: ${unexplained.join(" ")}` : ""}\n`,
    );
  }
  for (const { name, percent, reached, total } of sumByFolder(lines)) {
    console.log(
      `${name.padEnd(22)}${percent.toFixed(1).padStart(6)} %  ${reached} of ${total} lines`,
    );
  }
  for (const description of stale) console.error(`Cannot place probe ${description}`);
}

const args = [...Deno.args];
if (args.some((arg) => UNSUPPORTED.test(arg))) {
  console.log(HELP);
  Deno.exit(args.includes("--help") ? 0 : EXIT_USAGE);
}
// The campaign handles an interrupt, after which the seeds so far are reported.
Deno.addSignalListener("SIGINT", () => {});
const unreached = takeOption(args, "--unreached");
const since = takeOption(args, "--since");
const added = since === undefined ? undefined : listAddedLines(since);
const out = takeOption(args, "--out") ?? "out/sim";
const others = args.filter((arg) => arg !== "--record");
const reach = await measureReach(args.includes("--record") ? [...SAMPLE, ...others] : others, out);
printReach(reach);
if (unreached !== undefined) console.log(listUnreached(reach.lines, unreached).join("\n"));
if (added !== undefined) {
  const lines = selectAdded(reach.lines, added);
  const { reached, total } = sumByFolder(lines).at(-1)!;
  console.log(`\n${total - reached} of the ${total} lines added since ${since} did not run:`);
  console.log(listUnreached(lines, "src/").join("\n"));
}
Deno.exit(reach.code);
