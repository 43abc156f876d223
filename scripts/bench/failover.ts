// Measures failover time under load: from the loss of the leader to the next write acknowledged by
// another node. The faults are SIGKILL, which peers detect by a connection reset, and SIGSTOP and a
// network blackhole, which they detect only by timeout. The write is a put. With gathered leaders,
// a second row uses a transaction across all eight partitions, which waits for the slowest of their
// elections.
//
//   deno task bench failover [ROUNDS [FAULT]]

import { TestCluster, type TestNode } from "../support/cluster.ts";
import { sleep } from "../support/wait.ts";
import { median } from "./support/measure.ts";
import { exitWithUsage, parseNumbers } from "./support/flags.ts";
import { startProxiedCluster } from "./support/proxied_cluster.ts";
import { printTable, writeJson } from "./support/report.ts";

const [[ROUNDS]] = parseNumbers(Deno.args.slice(0, 1), ["20"]) ??
  exitWithUsage("Usage: deno task bench failover [ROUNDS [FAULT]]");
/** A part of the names of the faults to measure. */
const WANTED = Deno.args[1] ?? "";
const LOAD_CONNECTIONS = 8;

/** Writes continuously through `nodes` until aborted. */
async function load(nodes: readonly TestNode[], signal: AbortSignal): Promise<void> {
  for (let i = 0; !signal.aborted; i++) {
    const node = nodes[i % nodes.length];
    try {
      const response = await fetch(`http://${node.http}/key/load-${i % 100}`, {
        method: "PUT",
        body: `value ${i}`,
        signal: AbortSignal.timeout(2000),
      });
      await response.body?.cancel();
    } catch {
      // The request failed during the fault. Continue with the next node.
    }
  }
}

type Probe = readonly [method: string, path: string, body: string];

const PUT: Probe = ["PUT", "/key/probe", "1"];
/** A transaction with enough keys to use every partition. */
const WIDE_TXN: Probe = [
  "POST",
  "/txn",
  JSON.stringify({
    then: Array.from({ length: 48 }, (_, i) => ({ op: "put", key: `p${i}`, value: "1" })),
  }),
];

/** Returns the milliseconds until any of `nodes` acknowledges a write. */
async function nextWriteMs(
  nodes: readonly TestNode[],
  [method, path, body]: Probe,
): Promise<number> {
  const startMs = performance.now();
  const attempts = nodes.map(async (node) => {
    for (;;) {
      try {
        const response = await fetch(`http://${node.http}${path}`, {
          method,
          body,
          headers: { "content-type": "application/json", "pontoon-timeout-ms": "10000" },
          signal: AbortSignal.timeout(12_000),
        });
        await response.body?.cancel();
        if (response.ok) return performance.now() - startMs;
      } catch {
        // Retry.
      }
      if (performance.now() - startMs > 30_000) throw new Error("no write within 30 s");
    }
  });
  return await Promise.race(attempts);
}

/** A fault that disables the leader, and the way to heal it. */
interface Fault {
  readonly barMs: number;
  /** Cluster to use. Default: the cluster without proxies. */
  readonly cluster?: TestCluster;
  readonly probe?: Probe;
  inject(leader: TestNode): Promise<void> | void;
  heal(leader: TestNode): Promise<void> | void;
}

async function measure({ inject, heal, probe = PUT, ...fault }: Fault): Promise<number[]> {
  const on = fault.cluster ?? cluster;
  await on.ready();
  const times: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const leader = await on.leaderOf("probe");
    const others = on.nodes.filter((node) => node !== leader);
    const abort = new AbortController();
    const loads = Array.from({ length: LOAD_CONNECTIONS }, () => load(others, abort.signal));
    await sleep(500);
    await inject(leader);
    times.push(await nextWriteMs(others, probe));
    abort.abort();
    await Promise.all(loads);
    await heal(leader);
    await on.ready();
  }
  return times;
}

const LOG = ["--log-level", "info"];
await using cluster = TestCluster.start({ nodes: 3, flags: LOG });
await using relayed = await startProxiedCluster({ flags: LOG });
await using gathered = TestCluster.start({ nodes: 3, partitions: 8, flags: LOG });
await gathered.ready();
const KILL_GATHERED: Omit<Fault, "barMs"> = {
  cluster: gathered,
  inject: (leader) => leader.process!.kill("SIGKILL"),
  heal: async (leader) => {
    await gathered.kill(leader);
    gathered.spawn(leader);
  },
};
const FAULTS: Readonly<Record<string, Fault>> = {
  SIGKILL: {
    barMs: 600,
    inject: (leader) => leader.process!.kill("SIGKILL"),
    heal: async (leader) => {
      await cluster.kill(leader);
      cluster.spawn(leader);
    },
  },
  "SIGKILL, gathered leaders": { ...KILL_GATHERED, barMs: 100 },
  "SIGKILL, gathered leaders, transaction": { ...KILL_GATHERED, barMs: 600, probe: WIDE_TXN },
  SIGSTOP: {
    barMs: 1200,
    inject: (leader) => cluster.signal(leader, "SIGSTOP"),
    heal: (leader) => cluster.signal(leader, "SIGCONT"),
  },
  "silent blackhole": {
    barMs: 1200,
    cluster: relayed.cluster,
    inject: ({ name }) => {
      const own = relayed.links.all.filter(({ from, to }) => from === name || to === name);
      return relayed.links.set(own, { kind: "blackhole" });
    },
    heal: () => relayed.links.heal(),
  },
};
const rows = [];
for (const [name, fault] of Object.entries(FAULTS)) {
  if (!name.includes(WANTED)) continue;
  const times = await measure(fault);
  rows.push({
    fault: name,
    rounds: times.length,
    "median ms": Math.round(median(times)),
    "max ms": Math.round(Math.max(...times)),
    "bar ms": fault.barMs,
  });
}
printTable(rows);
writeJson("failover", rows);
