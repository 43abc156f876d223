// Benchmarks operations that are evaluated when the log is applied. Compares increments of one key
// with puts to random keys in alternating rounds, and a transaction of 1,000 operations with a
// single put. Also verifies that no increment is lost or duplicated.
//
//   deno task bench:counters [--seconds 3] [--rounds 4]

import { TestCluster } from "../support/cluster.ts";
import {
  alternateRounds,
  closedLoop,
  type Loop,
  median,
  ratio,
  timeMs,
} from "./support/measure.ts";
import { readFlags } from "./support/flags.ts";

const CLIENTS = 64;
const RATE_MIN = 0.6;
const TXN_TIMES_MAX = 10;
const OPERATIONS = 1000;

async function send(url: string, method: string, body: string): Promise<Record<string, unknown>> {
  const headers = { "content-type": method === "PUT" ? "text/plain" : "application/json" };
  const response = await fetch(url, { method, headers, body });
  if (!response.ok) {
    throw new Error(`${method} ${url}: ${response.status} ${await response.text()}`);
  }
  return await response.json();
}

const { seconds, rounds } = readFlags({ seconds: 3, rounds: 4 });
await using cluster = TestCluster.start({ nodes: 3 });
await cluster.ready(120_000);
const at = `http://${(await cluster.leader()).http}`;
const put = () => send(`${at}/key/k${Math.floor(Math.random() * 1e6)}`, "PUT", "12345678");
const increment = () => send(`${at}/key/counter/increment`, "POST", "{}");

const load = (request: () => Promise<unknown>, forSeconds = seconds) =>
  closedLoop(CLIENTS, forSeconds, request);
await load(put, 1);
const warmUp = await load(increment, 1);
const rates = await alternateRounds(rounds, {
  puts: () => load(put),
  increments: () => load(increment),
});
const perSecond = (loops: readonly Loop[]) => loops.map((loop) => loop.perSecond);
const total = rates.increments.reduce((sum, { count }) => sum + count, warmUp.count);
console.log(
  `puts ${median(perSecond(rates.puts)).toFixed(0)}/s, increments of one key ` +
    `${median(perSecond(rates.increments)).toFixed(0)}/s`,
);
const { value } = await send(`${at}/key/counter/increment`, "POST", '{"by":0}');

const operations = Array.from({ length: OPERATIONS }, (_, i) => ({
  op: i % 2 === 0 ? "put" : "increment",
  key: `{t}${i}`,
  ...(i % 2 === 0 ? { value: "12345678" } : {}),
}));
const document = JSON.stringify({ then: operations });
const times = await alternateRounds(60, {
  singles: () => timeMs(put),
  transactions: () => timeMs(() => send(`${at}/txn`, "POST", document)),
});
const rateRatio = ratio(perSecond(rates.increments), perSecond(rates.puts));
const [single, transaction] = [times.singles, times.transactions].map(median);
const timeRatio = transaction / single;
console.log(
  `increments reach ${rateRatio.toFixed(2)} of the put rate; target at least ${RATE_MIN}`,
);
console.log(`${total} increments were acknowledged, and the counter is ${value}`);
console.log(
  `a transaction of ${OPERATIONS} operations takes ${
    timeRatio.toFixed(1)
  } times as long as a put ` +
    `(${transaction.toFixed(1)} and ${single.toFixed(1)} ms); at most ${TXN_TIMES_MAX}`,
);
if (rateRatio < RATE_MIN || timeRatio > TXN_TIMES_MAX || value !== String(total)) Deno.exitCode = 1;
