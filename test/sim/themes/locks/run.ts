// Runs a schedule of the theme `locks`:
// 1. Let the clients compete while the faults strike.
// 2. Heal, and require that every client gets the lock again.
// 3. Require that no two claims overlap.

import { type Schedule, simulatedFetch, simulatedGlobals } from "../../world/runtime.ts";
import { Incarnation, Scheduler } from "../../world/clock.ts";
import { executeGuarded } from "../../guard.ts";
import { Violation } from "../../checks/invariants.ts";
import { SimNetwork } from "../../world/network.ts";
import { SeededRandom } from "../../world/random.ts";
import type { RunResult } from "../../run.ts";
import type { SimSchedule } from "../../schedule.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { Cluster } from "../tools/cluster.ts";
import { Trace } from "../../world/trace.ts";
import { findConflict } from "./claims.ts";
import { LockClients } from "./clients.ts";

const BOOT_MS_MAX = 5000;
/** Time for the last turns. Each abandoned entry ahead of them can block the lock for a TTL. */
const LAST_TURNS_MS_MAX = 40_000;

export async function runLocks(schedule: SimSchedule, record: boolean): Promise<RunResult> {
  const { seed, options, faults } = schedule;
  const locks = options.locks!;
  const [scheduler, trace, random] = [new Scheduler(), new Trace(record), new SeededRandom(seed)];
  const network = new SimNetwork(scheduler, random, {
    delayMsMean: options.networkDelayMsMean,
    mergesWrites: options.mergesWrites,
  });
  const fail = (invariant: string, message: string) => {
    invariants.pending ??= new Violation(invariant, message);
  };
  const onEnd = ({ name }: SimNode, reason: string) =>
    fail("no node ends itself", `${name}: ${reason}`);
  const { syncDelayMsMean, snapshotLogBytes } = options;
  const cluster = new Cluster(
    { scheduler, trace, network, random, syncDelayMsMean, onEnd },
    { ...options, prefix: "n", config: { snapshotLogBytes, valueSizeBytesMax: 1024 * 1024 } },
  );
  const { nodes, invariants, injector } = cluster;
  // The ledger of versions is for migrations.
  invariants.onReplica = undefined;
  scheduler.afterEvent = () => {
    trace.mark(scheduler.nowMs, scheduler.eventCount);
    invariants.check();
    cluster.checks.observe();
  };
  const process = new Incarnation(scheduler, "clients");
  const later: Schedule = (delayMs, callback) => process.schedule(delayMs, callback);
  const clients = new LockClients({
    options: locks,
    random: random.stream("clients"),
    nodeNames: nodes.map(({ name }) => name),
    fetch: simulatedFetch(later, random.stream("fetch"), nodes, () => 0),
    isCalm: faults.length === 0 && locks.meddleChance === 0 && locks.gatewayTimeoutMs > 10_000,
    note: (who, what) => trace.note(scheduler.nowMs, who, what),
  });

  async function execute(): Promise<void> {
    for (const node of nodes) node.start();
    await scheduler.runUntil("all nodes are ready", BOOT_MS_MAX, () => cluster.isReady());
    const running = new Set<string>();
    for (const [i, kind] of locks.clients.entries()) {
      const who = `${kind}-${i}`;
      running.add(who);
      process.run(() =>
        clients.run(kind, who)
          .catch((error) => fail("a lock is kept and served in order", `${error.stack}`))
          .finally(() => running.delete(who))
      );
    }
    for (const fault of faults) scheduler.schedule(fault.atMs, () => injector.inject(fault));
    await scheduler.runFor(options.safetyMs);
    injector.heal(undefined);
    clients.heal();
    const endMs = scheduler.nowMs + LAST_TURNS_MS_MAX;
    const isOver = () => running.size === 0 || scheduler.nowMs > endMs;
    await scheduler.runUntil("the last turns have ended", 2 * LAST_TURNS_MS_MAX, isOver);
    const conflict = findConflict(clients.claims) ?? findConflict(clients.ttlClaims);
    if (conflict !== undefined) throw new Violation("a lock has one holder", conflict);
    if (running.size > 0) throw new Violation("liveness", `${[...running]} never got the lock`);
    await cluster.checks.conclude();
  }

  const globals = simulatedGlobals(scheduler, later, random.stream("globals"));
  const failure = await executeGuarded({ fail, execute }, globals);
  return {
    seed,
    traceHash: trace.hash,
    simulatedMs: scheduler.nowMs,
    events: scheduler.eventCount,
    operations: clients.claims.length + clients.ttlClaims.length,
    unknown: 0,
    elections: invariants.elections,
    undecided: false,
    failure,
    lines: trace.lines,
    recorder: undefined,
    calls: [],
  };
}
