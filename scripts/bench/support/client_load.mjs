// Closed-loop load generator that runs on Node or Deno and uses the SDK or ioredis. Prints its
// results as JSON.
//
// Arguments: `sdk|ioredis get|set IN_FLIGHT SECONDS ADDRESS MODULE PID,…`

import { readFileSync } from "node:fs";
import process from "node:process";

const [kind, operation, inFlightText, secondsText, address, module, pids] = process.argv.slice(2);
const [inFlight, seconds] = [inFlightText, secondsText].map(Number);
const VALUE = "v".repeat(128);
const KEYS = 1000;
/** Number of JIT warm-up calls. A fixed duration could be too short on a busy machine. */
const WARM_CALLS = 5000;

/**
 * Returns the total user and system CPU time of the nodes. Assumes Linux with 100 ticks per second.
 */
function nodesMs() {
  return pids.split(",").reduce((sum, pid) => {
    const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ").at(-1).split(" ");
    return sum + (Number(fields[11]) + Number(fields[12])) * 10;
  }, 0);
}

function right(value) {
  if (value !== VALUE) throw new Error(`unexpected value: ${JSON.stringify(value)}`);
}

async function clientOf() {
  if (kind === "sdk") {
    const { connect } = await import(module);
    const kv = await connect(`http://${address}`);
    return {
      set: (key) => kv.set(key, VALUE),
      get: async (key) => right((await kv.get(key)).value),
      end: () => kv.close(),
    };
  }
  const { default: Redis } = await import(module);
  const [host, port] = address.split(":");
  const redis = new Redis({ host, port: Number(port) });
  return {
    set: (key) => redis.set(key, VALUE),
    get: async (key) => right(await redis.get(key)),
    end: () => redis.disconnect(),
  };
}

const client = await clientOf();
await Promise.all(Array.from({ length: KEYS }, (_, i) => client.set(`k${i}`)));
let next = Math.floor(Math.random() * KEYS);

/** Issues calls until `isOver` returns true, and returns their latencies in ascending order. */
async function load(isOver) {
  const latencies = [];
  await Promise.all(Array.from({ length: inFlight }, async () => {
    for (let nowMs = performance.now(); !isOver(nowMs, latencies.length);) {
      await client[operation](`k${next++ % KEYS}`);
      const sentMs = nowMs;
      nowMs = performance.now();
      latencies.push(nowMs - sentMs);
    }
  }));
  return latencies.sort((a, b) => a - b);
}

await load((_, count) => count >= WARM_CALLS);
const [nodesBeforeMs, before, startedMs] = [nodesMs(), process.cpuUsage(), performance.now()];
const latencies = await load((nowMs) => nowMs >= startedMs + 1000 * seconds);
const { user, system } = process.cpuUsage(before);
const count = latencies.length;
console.log(JSON.stringify({
  perSecond: count / (performance.now() - startedMs) * 1000,
  clientUs: (user + system) / count,
  nodesUs: (nodesMs() - nodesBeforeMs) * 1000 / count,
  p99Ms: latencies[Math.floor(count * 0.99)],
}));
await client.end();
process.exit(0);
