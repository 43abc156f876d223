// The liveness checks of the theme `sustained-load`, one scene for each seed. In every scene, a
// request must succeed within its bound unless a fault is near.

import { keepReserved } from "../../../../src/node/service.ts";
import { Violation } from "../../checks/invariants.ts";
import { findReservations, replicasOf } from "../../world/cluster_state.ts";
import { computeSliceMs } from "../../world/cpu_meter.ts";
import { limit } from "../../reach/recorder.ts";
import { TENANT } from "../../workloads/api/tenant.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { countWaiver } from "../../checks/tally.ts";
import { BYSTANDERS, type Client, REQUESTS, runEndless } from "./requests.ts";
import type { Load, Stage } from "./stage.ts";

/** Factor by which a bystander's typical latency may grow. */
const BYSTANDER_FACTOR = 3;
/** Longest delay of a single request of a bystander: a few first attempts, which do not yield. */
const BYSTANDER_DELAY_MS_MAX = 200;
/**
 * Slices of a long script by which the typical latency may grow instead. A write needs several
 * turns of the event loop, and each may wait for the rest of a slice.
 */
const BYSTANDER_SLICES = 4;
const BYSTANDER_SAMPLES = 6;
/** Share of its earlier rate that the load must regain after a reservation, and the time for that. */
const RECOVERED_SHARE = 0.8;
const RECOVERY_MS_MAX = 3000;
/** Number of requests over which a rate is measured. */
const RATE_REQUESTS = 25;
/** Time after a lease in which a waiting write must have finished. */
const RESUME_MS_MAX = 300;

function require(holds: boolean, invariant: string, detail: string): void {
  if (!holds) throw new Violation(invariant, detail);
}

function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  return (sorted[(values.length - 1) >> 1] + sorted[values.length >> 1]) / 2;
}

/** Sends all requests of the contenders, each client in turn. */
async function contend(stage: Stage): Promise<void> {
  await Promise.all(stage.options.contenders.map(async (kinds, i) => {
    const client = stage.addClient(`c${i}`);
    for (const kind of kinds) await stage.send(client, kind, REQUESTS[kind]);
  }));
}

/** Runs `disturb`, and requires a client of other keys to keep its latency while it runs. */
async function checkBystander(stage: Stage, disturb: () => Promise<void>): Promise<void> {
  const { bystander: kind, contenders } = stage.options;
  const client = stage.addClient("bystander", { token: "bystander" });
  const send = () => stage.send(client, `bystander ${kind}`, BYSTANDERS[kind]);
  await send();
  const quiet: number[] = [];
  while (quiet.length < BYSTANDER_SAMPLES) quiet.push(await send());
  const loaded: number[] = [];
  let isOver = false;
  const sample = async () => {
    while (await stage.env.sleep(10 + 3 * loaded.length), !isOver) loaded.push(await send());
  };
  await Promise.all([disturb().finally(() => isOver = true), sample()]);
  if (contenders.flat().includes("long-listing-all")) {
    return countWaiver("a bystander beside a script that reserves all keys");
  }
  const quietMs = median(quiet);
  const detail = `${kind} took ${loaded.map(Math.round)} ms instead of ${quiet.map(Math.round)} ms`;
  const longCount = contenders.flat().filter((one) => /^(long-|endless)/.test(one)).length;
  const slicesMs = longCount > 0 ? BYSTANDER_SLICES * computeSliceMs() : 0;
  // Each long script's first attempt delays one sample, which only the second bound covers.
  const typical = loaded.toSorted((a, b) => b - a).slice(Math.min(longCount, loaded.length / 3));
  const typicalMsMax = Math.max(BYSTANDER_FACTOR * quietMs, quietMs + slicesMs);
  const isFast = loaded.length < BYSTANDER_SAMPLES || median(typical) <= typicalMsMax;
  const isSteady = Math.max(...loaded) <= quietMs + BYSTANDER_DELAY_MS_MAX;
  require(isFast && isSteady, "a bystander keeps its latency", detail);
}

function contention(stage: Stage): Promise<void> {
  return checkBystander(stage, () => stage.underLoad(() => contend(stage)));
}

/** Requests are atomic through faults, and finish again once the faults have been healed. */
async function faults(stage: Stage): Promise<void> {
  await stage.underLoad(() => Promise.all([contend(stage), stage.injectFaults()]));
  await stage.recover();
  await stage.underLoad(() => contend(stage));
}

/** Returns the time that the load needs for its next requests. */
async function measure({ scheduler }: Stage, load: Load): Promise<number> {
  const startMs = scheduler.nowMs;
  await load.completes(RATE_REQUESTS);
  return scheduler.nowMs - startMs;
}

/** A reservation leaves no convoy behind. */
function recovery(stage: Stage): Promise<void> {
  return stage.underLoad(async (load) => {
    const beforeMs = await measure(stage, load);
    await contend(stage);
    const endMs = stage.scheduler.nowMs + RECOVERY_MS_MAX;
    for (;;) {
      const afterMs = await measure(stage, load);
      if (RECOVERED_SHARE * afterMs <= beforeMs) return;
      const detail = `${RATE_REQUESTS} requests took ${afterMs} ms instead of ${beforeMs} ms`;
      require(stage.scheduler.nowMs < endMs, "throughput recovers after a reservation", detail);
    }
  });
}

/** Writers resume within one lease after the holder of a reservation is lost. */
async function lostHolder(stage: Stage): Promise<void> {
  const { env, cluster: { nodes, injector }, options: { loss, contenders: [[kind]] } } = stage;
  // The loss of a node that leads nothing causes no election, so only the reservation matters.
  const victim = nodes.findIndex((node) =>
    replicasOf([node]).every((one) => !one.replica.isLeader)
  );
  const index = victim >= 0
    ? victim
    : nodes.findIndex((node) =>
      replicasOf([node]).every((one) => one.kind !== "data" || !one.replica.isLeader)
    );
  const isSdk = kind === "transact";
  const holder = stage.addClient("holder", { node: nodes[index] });
  const resumeMs = limit("RESERVATION_LEASE_MS") + RESUME_MS_MAX;
  const lost = Promise.withResolvers<void>();
  const resumed = Promise.withResolvers<void>();
  const { think } = holder;
  const isReserved = () => findReservations(nodes) !== undefined;
  // A callback that hangs makes no requests, and so does not renew its reservation.
  holder.think = () => isReserved() ? (lost.resolve(), resumed.promise) : think();
  let isLost = false;
  const hold = async () => {
    // The request may win without a reservation, or end before the next check.
    for (let i = 0; i < 5 && !isLost; i++) await holder.send(REQUESTS[kind]);
  };
  const lose = async () => {
    while (!isLost && !isReserved()) await env.sleep(2);
    await env.sleep(env.random.int(15));
    if (isLost) return;
    const [atMs, node, durationMs] = [0, index, 10 * resumeMs];
    injector.inject(
      loss === "crash"
        ? { atMs, node, kind: loss, downMs: durationMs }
        : { atMs, node, kind: loss, durationMs, lost: "both" },
    );
    lost.resolve();
  };
  await stage.underLoad(async (load) => {
    const holding = hold();
    const losing = isSdk || lose();
    const hasHeld = await Promise.race([lost.promise.then(() => true), holding]);
    isLost = true;
    if (!hasHeld) countWaiver("a scene that never reached its state");
    const resumes = !hasHeld || await load.allComplete(resumeMs);
    require(resumes, "writers resume after a lost holder", `${kind}: not within ${resumeMs} ms`);
    await load.stop();
    resumed.resolve();
    if (!isSdk) injector.heal(undefined);
    await Promise.all([holding, losing]);
  }, nodes.filter((_, i) => i !== index));
  if (!isSdk) await stage.recover();
}

/** Takes as many reservations for the tenant as it can get, and returns the functions that end them. */
async function reserveGreedily({ process }: SimNode, count: number): Promise<(() => void)[]> {
  const { clock, running } = process!;
  const { api } = running!.node;
  const granted = await Promise.all(Array.from({ length: count }, (_, i) => {
    const accesses = [{ start: `in-reserved/${i}`, isRange: false, writes: true }];
    return api.reserve({ accesses, owner: TENANT }, { forward: "forward", timeoutMs: 1000 });
  }));
  return granted.flatMap((one) =>
    one.ok ? [keepReserved(api, clock, { ...one, owner: TENANT })] : []
  );
}

/** A token that wants all long requests and reservations does not delay another token's request. */
async function greedyToken(stage: Stage): Promise<void> {
  const { env, cluster: { nodes }, options: { contenders: [[kind]] } } = stage;
  const node = env.random.pick(nodes);
  const places = [...Array(limit("REDIS_LONG_REQUESTS_MAX") - 1).fill(node), ...nodes];
  let endedCount = 0;
  const hog = (client: Client) => runEndless(client, `in-${client.name}`);
  const hogs = places.map(async (node, i) => {
    const error = await stage.addClient(`hog${i}`, { node, token: TENANT }).send(hog);
    if (error !== undefined) env.onError(error.message);
    endedCount++;
  });
  const releases = await reserveGreedily(node, limit("RESERVATIONS_MAX"));
  await env.sleep(100);
  await stage.underLoad(async () => {
    await stage.send(stage.addClient("other", { node }), kind, REQUESTS[kind]);
    const detail = `${kind} finished only after ${endedCount} endless scripts of another token`;
    require(endedCount === 0, "one token cannot occupy a node", detail);
  });
  for (const release of releases) release();
  await Promise.all(hogs);
}

export const SCENES = {
  contention,
  faults,
  recovery,
  "lost-holder": lostHolder,
  "greedy-token": greedyToken,
} as const;
export type SceneName = keyof typeof SCENES;
