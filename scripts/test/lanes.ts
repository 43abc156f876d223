// Schedules test jobs on lanes, each of which runs one job at a time. Many jobs wait for timers and
// elections, so a few further jobs start while the machine has idle CPU time.

import { cpus } from "node:os";

const SAMPLE_MS = 3000;
/** Idle CPU time, in cores, at which a further job starts. */
const IDLE_CORES_MIN = 0.6;
const EXTRA_JOBS_MAX = 2;

/** Returns a function that measures the mean number of idle cores since its last call. */
function createIdleMeter(): () => number {
  const read = () => ({
    atMs: performance.now(),
    idleMs: cpus().reduce((sum, { times }) => sum + times.idle, 0),
  });
  // A container may see the cores of its host, which it cannot use.
  if (cpus().length > navigator.hardwareConcurrency) return () => 0;
  let last = read();
  return () => {
    const before = last;
    last = read();
    return (last.idleMs - before.idleMs) / (last.atMs - before.atMs);
  };
}

/**
 * Runs the jobs in order. Up to `width` CPU-bound jobs run concurrently with one job that is
 * `alone`. Once one kind is used up, the other gets one more lane. A width of 1 runs everything
 * sequentially.
 */
export async function runInLanes<Job extends { readonly alone: boolean }>(
  jobs: readonly Job[],
  width: number,
  run: (job: Job) => Promise<void>,
  { measureIdleCores = createIdleMeter(), sampleMs = SAMPLE_MS } = {},
): Promise<void> {
  const waiting = jobs.filter(({ alone }) => alone);
  const computing = jobs.filter(({ alone }) => !alone);
  const takeEither = () => computing.shift() ?? waiting.shift();
  const runLane = async (take: () => Job | undefined) => {
    for (let job = take(); job !== undefined; job = take()) await run(job);
  };
  const first = runLane(() => waiting.shift() ?? computing.shift());
  if (width === 1) return await first;
  const lanes = Array.from({ length: width - 1 }, () => runLane(() => computing.shift()));
  const extras = new Set<Promise<void>>();
  const sampler = setInterval(() => {
    const hasRoom = measureIdleCores() >= IDLE_CORES_MIN && extras.size < EXTRA_JOBS_MAX;
    // Further clusters that wait for elections would disturb each other.
    const job = hasRoom ? computing.shift() : undefined;
    if (job === undefined) return;
    const extra: Promise<void> = run(job).finally(() => extras.delete(extra));
    extras.add(extra);
  }, sampleMs);
  await Promise.all([first, runLane(takeEither), ...lanes]).finally(() => clearInterval(sampler));
  await Promise.all(extras);
}
