// Contended cross-partition transfers in a simulated cluster without faults, with bystanders that
// read and write the same keys. `scenarios/txn/contention_long_test.ts` checks the results, and
// `scripts/bench/contention.ts` reports the rates.

import { HttpClient } from "../workloads/http_client.ts";
import { type IdleCluster, withIdleCluster } from "../idle_cluster.ts";
import { SeededRandom } from "../world/random.ts";

/**
 * - `hot`: transfers among one key in each partition.
 * - `bad`: the same, but a tenth of the transfers exceed the balance.
 * - `scarce`: the same, with balances of 3 and a minimum of 0.
 * - `shop`: one hot key and a new key.
 * - `soldOut`: the same, but the hot key is at its maximum, so every transfer is refused.
 * - `ranges`: like `shop`, if a new range is empty.
 * - `cas`: read both keys, then compare and set.
 * - `cold`: two new keys.
 */
export const CONTENTION_MODES = [
  "hot",
  "bad",
  "scarce",
  "shop",
  "soldOut",
  "ranges",
  "cas",
  "cold",
] as const;

export interface ContentionOptions {
  readonly mode: typeof CONTENTION_MODES[number];
  readonly clients: number;
  readonly durationMs: number;
  readonly nodes?: number;
  readonly seed?: number;
}

export interface ContentionResult {
  /** Transfers that committed, and that were rejected, within the duration. */
  commits: number;
  refusals: number;
  /** Log entries of all partitions, including those of the bystanders. */
  entries: number;
  /** Virtual latencies in ms, by kind of client. */
  readonly latencies: Map<string, number[]>;
  /** Requests without a definite result, and results that are not serializable. */
  readonly errors: string[];
}

const PARTITIONS = 8;
const BYSTANDER_PAUSE_MS = 20;

export async function runContention(options: ContentionOptions): Promise<ContentionResult> {
  const { nodes = 3, seed = 1 } = options;
  const result = { commits: 0, refusals: 0, entries: 0, latencies: new Map(), errors: [] };
  await withIdleCluster(
    { nodes, partitions: PARTITIONS, seed, checksInvariants: true },
    (cluster) => runClients(cluster, { ...options, seed }, result),
  );
  return result;
}

async function runClients(
  cluster: IdleCluster,
  { mode, clients, durationMs, seed }: ContentionOptions & { readonly seed: number },
  result: ContentionResult,
): Promise<void> {
  const { scheduler } = cluster;
  const random = new SeededRandom(seed);
  const http = new HttpClient(scheduler, random);
  const { api } = cluster.nodes[0];
  const keys = api.dataPartitions().map((partition, i) => cluster.findKey(partition, `h/${i}-`));
  const balance = mode === "scarce" ? 3 : 100_000;
  for (const key of keys) {
    const then = [{ op: "put", key, value: `${balance}` }];
    await cluster.post(cluster.nodes[0], "/txn", { then });
  }

  const hasOneHotKey = mode === "shop" || mode === "soldOut" || mode === "ranges";
  let calls = 0;
  /** Sends a request to the leader of `key`, as the SDK does. Returns undefined on an error. */
  const send = async (key: string, path: string, document?: unknown, writes = false) => {
    const partition = api.partitionOf(key);
    const node = cluster.nodes.find((one) => one.api.leads(partition));
    const body = document === undefined ? undefined : JSON.stringify(document);
    const headers: Record<string, string> = body === undefined
      ? {}
      : { "content-type": "application/json", "content-length": `${body.length}` };
    if (writes) headers["idempotency-key"] = `call-${++calls}`;
    const method = body === undefined ? "GET" : "POST";
    const sent = await http.send(node ?? cluster.nodes[0], { method, path, headers, body });
    if (sent.kind === "decided") return JSON.parse(sent.response.body);
    result.errors.push(`${method} ${path}: ${sent.kind}`);
  };
  const get = (key: string) => send(key, `/key/${encodeURIComponent(key)}`);

  const describeTransfer = async (from: string, to: string) => {
    if (mode === "cas") {
      const read = await Promise.all([from, to].map(get));
      if (read.includes(undefined)) return undefined;
      return {
        if: [from, to].map((key, i) => ({ key, revision: read[i].revision })),
        then: [from, to].map((key, i) => ({
          op: "put",
          key,
          value: `${+read[i].value + 2 * i - 1}`,
        })),
      };
    }
    if (mode === "soldOut" || mode === "ranges") {
      const isEmpty = { start: `${from}/`, end: `${from}0`, others: false };
      const bound = mode === "soldOut" ? { max: balance } : {};
      return {
        if: mode === "ranges" ? [isEmpty] : [],
        then: [{ op: "increment", key: from }, { op: "increment", key: to, ...bound }],
      };
    }
    const bound = mode === "scarce" || mode === "bad" ? { min: 0 } : {};
    const by = mode === "bad" && random.chance(0.1) ? 1e9 : 1;
    return {
      then: [{ op: "increment", key: from, by: -by, ...bound }, { op: "increment", key: to, by }],
    };
  };
  const untilMs = scheduler.nowMs + durationMs;
  const revisions = new Set<string>();
  const transfer = async () => {
    const newKey = () => `c/${random.int(1e9)}`;
    const first = random.int(PARTITIONS);
    const second = (first + 1 + random.int(PARTITIONS - 1)) % PARTITIONS;
    const pair = mode === "cold" || hasOneHotKey
      ? [newKey(), hasOneHotKey ? keys[0] : newKey()]
      : [keys[first], keys[second]];
    const document = await describeTransfer(pair[0], pair[1]);
    const response = document && await send(pair[0], "/txn", document, true);
    if (response === undefined) return;
    if (scheduler.nowMs <= untilMs) result[response.succeeded ? "commits" : "refusals"]++;
    if (!response.succeeded) return;
    for (const [i, key] of pair.entries()) {
      const write = `${key} at revision ${response.results[i].revision}`;
      if (revisions.has(write)) result.errors.push(`two transfers wrote ${write}`);
      revisions.add(write);
    }
  };
  const audit = async () => {
    const response = await send(keys[0], "/txn", { then: keys.map((key) => ({ op: "get", key })) });
    if (response === undefined || hasOneHotKey) return;
    const values: number[] = response.results.map((one: { record: { value: string } }) =>
      Number(one.record.value)
    );
    const isWhole = values.reduce((a, b) => a + b) === PARTITIONS * balance;
    if (!isWhole || values.some((one) => one < 0)) result.errors.push(`read balances ${values}`);
  };

  let running = 0;
  const loop = async (name: string, pauseMs: number, call: () => Promise<unknown>) => {
    const latencies = result.latencies.get(name) ?? [];
    result.latencies.set(name, latencies);
    running++;
    while (scheduler.nowMs < untilMs) {
      const startMs = scheduler.nowMs;
      await call();
      latencies.push(scheduler.nowMs - startMs);
      if (pauseMs > 0) await http.pause(pauseMs);
    }
    running--;
  };
  const countEntries = () =>
    cluster.replicas().filter(({ replica }) => replica.isLeader)
      .reduce((sum, { replica }) => sum + replica.appliedIndex, 0);
  const entriesBefore = countEntries();
  for (let i = 0; i < clients; i++) loop("transfer", 0, transfer);
  if (mode !== "cold") {
    const increment = { then: [{ op: "increment", key: keys[1], by: 0 }] };
    loop("get", BYSTANDER_PAUSE_MS, () => get(keys[0]));
    loop("increment", BYSTANDER_PAUSE_MS, () => send(keys[1], "/txn", increment, true));
    loop("list", BYSTANDER_PAUSE_MS, () => send(keys[0], "/keys?prefix=h/"));
    loop("snapshot", BYSTANDER_PAUSE_MS, audit);
  }
  await cluster.until("all clients have ended", durationMs + 10_000, () => running === 0);
  result.entries = countEntries() - entriesBefore;
}
