// Crash test for durability. Each round kills all nodes with SIGKILL under load and restarts them.
// Every acknowledged write must survive, and no rejected write (4xx or 503) may appear. Exits with
// code 1 on a violation.
//
//   deno task bench durability [ROUNDS]

import { TestCluster } from "../support/cluster.ts";
import { sleep } from "../support/wait.ts";
import { readNumbers } from "./support/flags.ts";
import { printTable, writeJson } from "./support/report.ts";

const [[ROUNDS]] = readNumbers("deno task bench durability [ROUNDS]", "20");
const WRITERS = 16;
const LOAD_MS = 1500;

/** Writes to one key. Each key has a single sequential writer. */
interface KeyHistory {
  /** Values in the order sent, with their outcomes. */
  readonly writes: {
    readonly value: string;
    readonly fate: "acknowledged" | "refused" | "unknown";
  }[];
}

const histories = new Map<string, KeyHistory>();

async function writer(cluster: TestCluster, id: number, round: number, signal: AbortSignal) {
  for (let i = 0; !signal.aborted; i++) {
    const key = `w${id}-${i % 20}`;
    const value = `${round}.${i}`;
    const history = histories.get(key) ?? { writes: [] };
    histories.set(key, history);
    const node = cluster.nodes[(id + i) % cluster.nodes.length];
    let outcome: "acknowledged" | "refused" | "unknown" = "unknown";
    try {
      const response = await fetch(`http://${node.http}/key/${key}`, {
        method: "PUT",
        body: value,
        signal: AbortSignal.timeout(6000),
      });
      await response.body?.cancel();
      if (response.ok) outcome = "acknowledged";
      else if (response.status < 500 || response.status === 503) outcome = "refused";
    } catch {
      // The node was killed: the outcome is unknown.
    }
    history.writes.push({ value, fate: outcome });
  }
}

/** Returns a description of the violation if the stored value contradicts the responses. */
function contradiction(
  writes: KeyHistory["writes"],
  stored: string | undefined,
): string | undefined {
  const last = writes.findLastIndex(({ fate }) => fate === "acknowledged");
  const allowed = writes.slice(Math.max(0, last)).filter(({ fate }) => fate !== "refused")
    .map(({ value }) => value as string | undefined);
  if (last < 0) allowed.push(undefined);
  if (allowed.includes(stored)) return undefined;
  return `found ${stored}, expected one of ${allowed.join(", ")}`;
}

await using cluster = TestCluster.start({ nodes: 3, flags: ["--log-level", "warn"] });
await cluster.ready();
let acknowledged = 0;
let violations = 0;
const startMs: number[] = [];
for (let round = 1; round <= ROUNDS; round++) {
  const abort = new AbortController();
  const writers = Array.from(
    { length: WRITERS },
    (_, id) => writer(cluster, id, round, abort.signal),
  );
  await sleep(LOAD_MS);
  await Promise.all(cluster.nodes.map((node) => cluster.kill(node)));
  abort.abort();
  await Promise.all(writers);
  const restartMs = performance.now();
  for (const node of cluster.nodes) cluster.spawn(node);
  await cluster.ready();
  startMs.push(performance.now() - restartMs);
  acknowledged = 0;
  for (const [key, { writes }] of histories) {
    acknowledged += writes.filter(({ fate }) => fate === "acknowledged").length;
    const node = cluster.nodes[key.length % cluster.nodes.length];
    const response = await fetch(`http://${node.http}/key/${key}?raw`);
    const stored = response.status === 404 ? undefined : await response.text();
    if (response.status === 404) await response.body?.cancel();
    const wrong = contradiction(writes, stored);
    if (wrong === undefined) continue;
    violations++;
    console.log(`round ${round}, ${key}: ${wrong}`);
  }
  console.log(`round ${round}: ${acknowledged} acknowledged so far, ${violations} violations`);
}
const rows = [{
  rounds: ROUNDS,
  "acknowledged writes": acknowledged,
  violations,
  "restart to ready ms, max": Math.round(Math.max(...startMs)),
}];
printTable(rows);
writeJson("durability", rows);
if (violations > 0) Deno.exitCode = 1;
