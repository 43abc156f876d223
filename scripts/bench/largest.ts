// Finds the largest size at which each Redis command, transaction and script finishes, and whether
// another version or Redis accepts a size that this version rejects. Fails if the other version
// accepts such a size.
//
//   deno task bench largest [--against CHECKOUT] [--redis] [--partitions 1] [REGEXP]
//
// REGEXP selects inputs. Each input starts at its largest size. If this version rejects it, a
// bisection finds the smallest rejected size, and the other servers are tried at that size.

import { parseArgs } from "node:util";
import { send, type Words } from "./stalls/redis_client.ts";
import { expand } from "./stalls/redis_inputs.ts";
import { GROWING_INPUTS, type GrowingInput } from "./support/growing_inputs.ts";
import { acceptsCommands, RedisServer } from "./support/redis_server.ts";
import { printTable, writeJson } from "./support/report.ts";
import { startVersions } from "./support/versions.ts";
import { sleep } from "../support/wait.ts";

/** Maximum response time at which another server counts as accepting a size. */
const RESPONSE_MS_MAX = 5_000;
const BISECTIONS = 4;
/** Size of the batches in which an input's data is loaded, which every version accepts. */
const LOAD_BATCH = 2_000;

const { values: options, positionals: [filter = ""] } = parseArgs({
  args: Deno.args,
  allowPositionals: true,
  options: {
    against: { type: "string" },
    redis: { type: "boolean", default: false },
    partitions: { type: "string", default: "1" },
  },
});

await using versions = await startVersions(options.against, () => ({
  nodes: 1,
  partitions: Number(options.partitions),
  redis: true,
}));
await using redis = options.redis ? new RedisServer("no") : undefined;
for (let i = 0; redis !== undefined && !await acceptsCommands(redis.port); i++) {
  if (i === 100) throw new Error("Cannot measure Redis: it did not start");
  await sleep(100);
}
const [ownPort, otherPort] = Object.values(versions.clusters).map(({ nodes }) =>
  nodes[0].redis.plain
);

interface Attempt {
  readonly error: string | undefined;
  readonly durationMs: number;
}

/** The data that each server holds, by port, if no request has changed it since it was loaded. */
const loaded = new Map<number, string>();

async function loadData(port: number, { load = "" }: GrowingInput, size: number): Promise<void> {
  if (loaded.get(port) === `${size} ${load}`) return;
  await send(port, [["FLUSHALL"]]);
  for (const template of load === "" ? [] : load.split(" && ")) {
    const grows = /[[(]/.test(template);
    for (let offset = 0; offset < (grows ? size : 1); offset += LOAD_BATCH) {
      const count = grows ? Math.min(LOAD_BATCH, size - offset) : size;
      const { error } = await send(port, expand(template, count, offset));
      if (error !== undefined) throw new Error(`Cannot load ${template}: ${error}`);
    }
  }
  loaded.set(port, `${size} ${load}`);
}

async function attempt(port: number, input: GrowingInput, size: number): Promise<Attempt> {
  await loadData(port, input, size);
  const { script, request, keepsData } = input;
  const requests: Words[] = script === undefined
    ? expand(request, size)
    : [["EVAL", script, "0", String(size)]];
  const startMs = performance.now();
  const { error } = await send(port, requests);
  if (!keepsData) loaded.delete(port);
  return { error, durationMs: Math.round(performance.now() - startMs) };
}

/** Returns how long another server takes at a size, or why its response does not count. */
async function compare(port: number, input: GrowingInput, size: number): Promise<number | string> {
  const { error, durationMs } = await attempt(port, input, size);
  return error !== undefined ? "refuses" : durationMs > RESPONSE_MS_MAX ? "too slow" : durationMs;
}

const rows: Record<string, unknown>[] = [];
for (const input of GROWING_INPUTS.filter(({ request }) => new RegExp(filter).test(request))) {
  let [accepted, refused] = [0, Infinity];
  let [durationMs, error] = [0, ""];
  for (let size = input.sizeMax, i = 0; i <= BISECTIONS && accepted < input.sizeMax; i++) {
    const outcome = await attempt(ownPort, input, size);
    if (outcome.error === undefined) [accepted, durationMs] = [size, outcome.durationMs];
    else [refused, error] = [size, outcome.error.slice(0, 60)];
    size = Math.ceil((accepted + refused) / 2);
  }
  const row: Record<string, unknown> = { input: input.request, accepted, ms: durationMs };
  if (refused !== Infinity) {
    Object.assign(row, { refused, error });
    if (otherPort !== undefined) row.other = await compare(otherPort, input, refused);
    if (redis !== undefined) row.redis = await compare(redis.port, input, refused);
    if (typeof row.other === "number") Deno.exitCode = 1;
  }
  console.error(Object.values(row).join(" | "));
  rows.push(row);
}
printTable(rows);
writeJson("largest", rows);
