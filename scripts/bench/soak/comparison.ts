// `bench soak --against`: runs the application on two versions, without faults. Both clusters are up
// at once and get the load in short turns, so that a change in the machine's speed affects both.

import { pathToFileURL } from "node:url";
import { ROOT } from "../../support/bundle.ts";
import { sleep } from "../../support/wait.ts";
import type { Cgroups } from "../support/cgroups.ts";
import { printTable, writeJson } from "../support/report.ts";
import { Application } from "./application.ts";
import { compareParts, summarizeParts } from "./latencies.ts";
import type { StartPart } from "./part.ts";
import * as pools from "./pool_parts.ts";
import { findPython, startPython } from "./python_part.ts";
import { awaitHealth } from "./schedule.ts";
import { Site } from "./site.ts";

export interface ComparisonOptions {
  readonly dir: string;
  readonly cgroups: Cgroups | undefined;
  /** Receives the clusters, so that an interruption stops them. */
  readonly resources: AsyncDisposableStack;
  /** The checkout that is judged, if it is not this one. */
  readonly checkout: string | undefined;
  readonly against: string;
  /** The memory of a node in each variant. */
  readonly memoriesMiB: readonly number[];
  readonly diskBytesPerSecond: number | undefined;
  /** The duration of the load on both versions and in all variants together. */
  readonly durationMs: number;
  readonly rate: number;
  readonly fill: number;
  readonly backlog: number;
  /** Whether only wrong data fails the run. */
  readonly isResultsOnly: boolean;
}

const TURNS = 12;
/** Number of first turns that are not measured, because the nodes still compile their code. */
const WARM_UP_TURNS = 2;

function listMoreParts(): StartPart[] {
  const python = findPython();
  if (python === undefined) console.log("redis-py is not installed, so its part is left out.");
  return [
    ...python === undefined ? [] : [startPython.bind(undefined, python)],
    pools.startSharedLimiter,
    pools.startAnnouncements,
    pools.startHeartbeats,
    pools.startHttpLocks,
    pools.startIdleWatches,
  ];
}

/** Offers the same load to each application in turn, and reverses their order after every turn. */
async function alternate(
  applications: Application[],
  rate: number,
  durationMs: number,
): Promise<void> {
  // A version that stalls prolongs its turns, so fewer of them fit.
  const endMs = performance.now() + durationMs;
  for (let turn = 0; turn < TURNS && performance.now() < endMs; turn++) {
    for (const application of applications.reverse()) {
      if (turn <= WARM_UP_TURNS) application.begin();
      const load = application.offer(rate);
      await sleep(durationMs / TURNS / applications.length);
      await load.stop();
    }
  }
}

async function compareVariant(options: ComparisonOptions, memoryMiB: number): Promise<string[]> {
  const { cgroups, diskBytesPerSecond, fill, backlog } = options;
  await using resources = options.resources.use(new AsyncDisposableStack());
  const moreParts = listMoreParts();
  const start = async (name: string, checkout: string | undefined) => {
    const dir = `${options.dir}/${name}-${memoryMiB}`;
    Deno.mkdirSync(dir);
    const memoryBytes = memoryMiB * 1024 * 1024;
    const site = resources.use(
      new Site({ dir, cgroups, memoryBytes, diskBytesPerSecond, flags: [], checkout }),
    );
    await site.start();
    await awaitHealth(site, 0);
    // The SDK is a part of its version.
    const { connect } = await import(pathToFileURL(`${checkout ?? ROOT}src/client/mod.ts`).href);
    const application = resources.use(new Application());
    await application.prepare({ site, connect, fill, backlog, moreParts });
    return { site, application };
  };
  const [own, other] = await Promise.all([
    start("this", options.checkout),
    start("other", options.against),
  ]);
  const durationMs = options.durationMs / options.memoriesMiB.length;
  await alternate([own.application, other.application], options.rate, durationMs);

  const [ownParts, otherParts] = [own, other].map(({ application }) =>
    summarizeParts(application.arrivals)
  );
  const { rows, regressions } = compareParts(ownParts, otherParts);
  console.log(`\nNodes of ${memoryMiB} MiB: this version, and the other in ${options.against}\n`);
  printTable(rows);
  for (const crash of other.site.listCrashes()) console.log(`In the other version, ${crash}`);
  writeJson(`soak-against-${memoryMiB}`, { this: ownParts, other: otherParts });
  const crashes = own.site.listCrashes();
  const wrong = crashes.length > 0 ? crashes : await own.application.verify();
  return [...wrong, ...options.isResultsOnly ? [] : regressions];
}

/** Prints one table for each variant, and returns the failures of this version. */
export async function compareVersions(options: ComparisonOptions): Promise<string[]> {
  const failures: string[] = [];
  for (const memoryMiB of options.memoriesMiB) {
    const found = await compareVariant(options, memoryMiB).catch((error) => [String(error)]);
    failures.push(...found.map((failure) => `in ${memoryMiB} MiB, ${failure}`));
  }
  return failures;
}
