// Overload nemeses. They look for metastable failures (Bronson et al., HotOS 2021): a trigger pushes
// a system into a state in which its own retries and backlog keep it from serving a load that it
// served before.

import { pick } from "../base/random.ts";
import { sleep, sleepUnlessAborted } from "../base/sleep.ts";
import type { LoadResult, LoadStep } from "../loads/spike_worker.ts";
import type { ActiveFault, Goodput, Nemesis, NemesisContext } from "../types.ts";
import { pauseNodes } from "./evidence.ts";
import { choose, nodeNames } from "./targets.ts";

/** The normal load and the spike, as multiples of the measured capacity. */
const NORMAL = 1 / 3;
const SPIKE = 5;
/** The part of the earlier goodput that counts as normal service. */
const SERVED = 0.75;
/** Number of writes in flight while the capacity is measured. */
const CAPACITY_IN_FLIGHT = 128;
const STEP_MS = 2000;
const SPIKE_MS = 6000;
/** Time to recover. Work that was accepted during the spike is over after two deadlines of 10 s. */
const RECOVERY_MS = 30_000;
/** Time without load in which a collapsed system can shed its backlog, and the number of tries. */
const REST = { durationMs: 12_000, count: 3 };

/** Applies a load for a while. Returns undefined if the run has ended. */
export type ApplyLoad = (step: LoadStep) => Promise<LoadResult | undefined>;

/**
 * Offers a normal load, a spike, and the normal load again. If the goodput does not come back, it
 * removes the load and then offers it once more. A system that serves it then had collapsed. One
 * that does not may be on a machine which has become slow.
 *
 * @returns undefined if the run ends first, or the system does not serve the normal load
 */
export async function runSpike(apply: ApplyLoad): Promise<Goodput | undefined> {
  const saturate = () => apply({ inFlight: CAPACITY_IN_FLIGHT, durationMs: STEP_MS });
  // The first step warms the system up.
  const capacity = await saturate() && (await saturate())?.goodput;
  if (!capacity) return undefined;
  const offer = (factor: number, durationMs = STEP_MS) =>
    apply({ perSecond: factor * capacity, durationMs });
  // The first step lets the writes of the measurement complete.
  const before = await offer(NORMAL, STEP_MS / 2) && await offer(NORMAL);
  if (!before?.goodput || before.goodput < SERVED * before.offered) return undefined;
  const during = await offer(SPIKE, SPIKE_MS);
  if (during === undefined) return undefined;
  const isServed = ({ goodput }: LoadResult) => goodput >= SERVED * before.goodput;
  const later: number[] = [];
  const describe = (after: number, outcome: Goodput["outcome"]): Goodput => ({
    ...{ before: before.goodput, during: during.goodput, after, outcome },
    factor: during.offered / before.offered,
    afterMs: later.length * STEP_MS,
  });
  // One good step may be no more than a burst of late responses.
  for (let served = 0; later.length * STEP_MS < RECOVERY_MS;) {
    const result = await offer(NORMAL);
    if (result === undefined) return undefined;
    later.push(result.goodput);
    served = isServed(result) ? served + 1 : 0;
    if (served === 2) return describe(result.goodput, "recovered");
  }
  const lastHalf = later.slice(later.length / 2);
  const after = lastHalf.reduce((sum, goodput) => sum + goodput) / lastHalf.length;
  for (let rest = 0; rest < REST.count; rest++) {
    const control = await offer(0, REST.durationMs) && await offer(NORMAL, 2 * STEP_MS);
    if (control === undefined) break;
    if (isServed(control)) return describe(after, "recovered without load");
  }
  return describe(after, "not recovered");
}

/** Runs the spike with a load from a separate thread. */
async function spike({ system, stopped }: NemesisContext): Promise<Goodput | undefined> {
  const worker = new Worker(new URL("../loads/spike_worker.ts", import.meta.url), {
    type: "module",
  });
  let isOver = false;
  const ended = sleepUnlessAborted(Infinity, () => isOver || stopped()).then(() => undefined);
  const addresses = system.nodes.map(({ http }) => http);
  const hasSdk = system.features.has("frontends");
  try {
    return await runSpike((step) =>
      Promise.race([
        ended,
        new Promise<LoadResult>((resolve, reject) => {
          worker.onmessage = ({ data }) => resolve(data);
          worker.onerror = (event) => {
            event.preventDefault();
            reject(new Error(`the generator of load-spike failed: ${event.message}`));
          };
          worker.postMessage({ addresses, hasSdk, step });
        }),
      ])
    );
  } finally {
    isOver = true;
    worker.terminate();
  }
}

/** Multiple of the normal load that the generator must have offered for a spike to count. */
const FACTOR_MIN = 4;

const LOAD_SPIKE: Nemesis = {
  name: "load-spike",
  summary: "Multiplies an open-loop load beyond the system's capacity, and then takes it back",
  needs: ["overload"],
  layer: "nodes",
  pace: { quietMs: [1000, 2000], faultMs: [0, 0] },
  turnMs: 120_000,
  async inject(arena): Promise<ActiveFault> {
    const goodput = await spike(arena);
    const detail = goodput === undefined
      ? "the run ended, or the system did not serve a third of its measured capacity"
      : `${Math.round(goodput.factor)} times the normal load`;
    return {
      targets: nodeNames(arena.system.nodes),
      detail,
      goodput,
      verify: () => ({ bit: goodput !== undefined && goodput.factor >= FACTOR_MIN, detail: "" }),
      heal() {},
    };
  },
};

/** A starved node runs for a tenth of each period. Its pauses are too short for an election. */
const STARVE = { stoppedMs: 72, runningMs: 8 };

const CPU_STARVE: Nemesis = {
  name: "cpu-starve",
  summary: "Lets one node, often the leader, run for only a tenth of the time",
  needs: ["overload", "pauses"],
  layer: "nodes",
  pace: { quietMs: [1500, 2500], faultMs: [3000, 5000] },
  async inject(arena): Promise<ActiveFault> {
    const { system, random } = arena;
    const [node] = await choose(arena, pick(random, ["leader", "one"]));
    const startMs = performance.now();
    let stoppedMs = 0;
    let isHealed = false;
    const starve = async () => {
      while (!isHealed) {
        try {
          const pausedMs = performance.now();
          const [{ bit }] = await Promise.all([
            pauseNodes(system, [node!]),
            sleep(STARVE.stoppedMs),
          ]);
          if (bit) stoppedMs += performance.now() - pausedMs;
        } finally {
          system.resume(node!);
        }
        await sleep(STARVE.runningMs);
      }
    };
    const starving = starve();
    // `heal` reports the error.
    starving.catch(() => {});
    return {
      targets: [node!.name],
      detail: "",
      verify() {
        const share = stoppedMs / (performance.now() - startMs);
        return { bit: share > 0.5, detail: `stopped for ${Math.round(100 * share)} % of the time` };
      },
      async heal() {
        isHealed = true;
        await starving;
      },
    };
  },
};

export const OVERLOAD_NEMESES: readonly Nemesis[] = [LOAD_SPIKE, CPU_STARVE];
