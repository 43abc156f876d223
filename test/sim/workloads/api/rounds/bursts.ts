// Checks bursts of concurrent requests, which fill the queues and batches of a node and of the SDK.

import { assertEquals } from "@std/assert";
import { connectSdk } from "../environment.ts";
import { type Json, NodeClient, type Round } from "./round.ts";

/** Number of transactions that exceeds the small limits of a node's queue and of its batches. */
const TRANSACTIONS = 8;
/** Delay of a response, after which the SDK gives the call's permit to a waiting call. */
const SLOW_MS = 300;

/** Runs `count` tasks at once, and waits for all of them even if one fails. */
export async function runBurst<T>(count: number, task: (i: number) => Promise<T>): Promise<T[]> {
  const tasks = Array.from({ length: count }, (_, i) => task(i));
  await Promise.allSettled(tasks);
  return await Promise.all(tasks);
}

/** Sends conflicting cross-partition transactions to one node. They must appear in one order. */
async function checkConflictingTransactions(round: Round): Promise<void> {
  const http = await NodeClient.find(round);
  const keys = [..."abcd"].map((letter) => `${round.name}/${letter}`);
  const responses = await runBurst(TRANSACTIONS, (i) =>
    http.post("/txn", {
      then: [
        ...keys.map((key) => ({ op: "append", key, value: `${i}` })),
        ...keys.map((key) => ({ op: "get", key })),
      ],
    }));
  const order = (await round.kv.get<string>(keys[0])).value ?? "";
  assertEquals([...order].sort(), responses.map((_, i) => `${i}`));
  for (const [i, { results }] of responses.entries()) {
    const seen = results.slice(keys.length).map(({ record }: Json) => record.value);
    assertEquals(seen, keys.map(() => order.slice(0, order.indexOf(`${i}`) + 1)));
  }
}

/** Makes more slow calls than a client has permits. Each must still get its own result. */
async function checkSlowCalls({ env, kv, name }: Round): Promise<void> {
  const { revision } = await kv.set(name, name);
  await using slow = await connectSdk(env, undefined, {
    maxInFlight: 1,
    fetch: (...request) => env.sleep(SLOW_MS).then(() => env.fetch(...request)),
  });
  if (slow === undefined) return;
  const entries = await runBurst(4, (i) => slow.get(i % 2 === 0 ? name : `${name}/absent`));
  assertEquals(entries.map((entry) => entry.revision), [revision, 0, revision, 0]);
}

export async function checkBursts(round: Round): Promise<void> {
  await checkConflictingTransactions(round);
  await checkSlowCalls(round);
}
