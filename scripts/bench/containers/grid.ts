// A grid of crowds: each kind of client, in each number and size, fast and stalled. A crowd comes to
// one node of a cluster that holds some data, while a bystander reads and writes there.
//
// A cell fails if a node is killed, a request of the bystander fails, or a fast client gets anything
// but its value or a clear rejection. A large crowd needs minutes, so it only has to make progress.

import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { cpSync, existsSync, readdirSync, rmSync } from "node:fs";
import { Redis } from "ioredis";
import type { TestCluster, TestNode } from "../../support/cluster.ts";
import { sleep } from "../../support/wait.ts";
import { CLIENT_KINDS, KILOBYTES_MAX, NAME, REDIS_KINDS, type Script } from "./client_kinds.ts";
import { type Containers, KiB, MiB } from "./containers.ts";
import { Crowd, encodeCommand, type Verdict } from "./crowd.ts";
import { play, type SceneResult } from "./survival.ts";
import { send } from "./transfers.ts";
import { Writer } from "./writer.ts";

/** Fraction of the container that holds data. */
const DATA_SHARE = 1 / 10;
/** Number of values that a stalled client leaves unread, because its socket takes the first. */
const UNREAD_VALUES = 4;
/** Number of clients below which a stalled crowd has done its worst in a tenth of the time. */
const FEW_COUNT = 100;
/** A node cannot refuse HTTP connections, so a container below 512 MiB gets a smaller crowd. */
const SMALL_CONTAINER = { belowBytes: 512 * MiB, httpClientsMax: 1000 };
const BYSTANDER_TIMEOUT_MS = 30_000;
const BYSTANDER_PAUSE_MS = 50;
const DEPARTURE_MS = 1500;
const OWN_DESCRIPTORS_MAX = 200;

export interface GridOptions {
  readonly nodes: number;
  /** Pattern for names such as `watch 500x60 stalled`. */
  readonly cells: string | undefined;
  readonly clients: readonly number[];
  readonly kilobytes: readonly number[];
  /** Duration of a cell whose clients do not finish. */
  readonly seconds: number;
  readonly checkout: string | undefined;
}

interface Cell {
  readonly name: string;
  readonly kind: string;
  readonly count: number;
  readonly sizeBytes: number;
  readonly isStalled: boolean;
}

function listCells(
  { cells = "", clients, kilobytes }: GridOptions,
  containerBytes: number,
): Cell[] {
  const isSmall = containerBytes < SMALL_CONTAINER.belowBytes;
  const all = clients.flatMap((crowd) =>
    kilobytes.flatMap((wanted) =>
      Object.keys(CLIENT_KINDS).flatMap((kind) =>
        [false, true].map((isStalled): [string, Cell] => {
          const isLimited = isSmall && !(kind in REDIS_KINDS);
          const count = isLimited ? Math.min(crowd, SMALL_CONTAINER.httpClientsMax) : crowd;
          const size = Math.min(wanted, KILOBYTES_MAX[kind] ?? Infinity);
          const name = `${kind} ${count}x${size} ${isStalled ? "stalled" : "fast"}`;
          return [name, { name, kind, count, sizeBytes: 1000 * size, isStalled }];
        })
      )
    )
  );
  return [...new Map(all).values()].filter(({ name }) => new RegExp(cells).test(name));
}

/** Writes over each protocol and reads over the other. Throws if a request fails. */
async function visit({ http }: TestNode, redis: Redis): Promise<void> {
  const url = `http://${http}/key/bystander?raw=true`;
  const signal = AbortSignal.timeout(BYSTANDER_TIMEOUT_MS);
  // The node tells clients apart by their addresses.
  using client = Deno.createHttpClient({ localAddress: "127.0.0.2" });
  const [first, body] = [crypto.randomUUID(), crypto.randomUUID()];
  await redis.set("bystander", first);
  const read = await (await fetch(url, { signal, client })).text();
  if (read !== first) throw new Error(read);
  const written = await (await fetch(url.split("?")[0], { method: "PUT", body, signal, client }))
    .text();
  if (await redis.get("bystander") !== body) throw new Error(written);
}

/** Returns what a client sends before it stalls. */
function stallRequest({ request = Buffer.alloc(0), receiptBytes }: Script): Uint8Array {
  return receiptBytes === undefined
    ? Buffer.concat(Array(UNREAD_VALUES).fill(request))
    : request.subarray(0, -encodeCommand("EXEC").length);
}

async function runCell(node: TestNode, admin: Redis, cell: Cell, seconds: number): Promise<string> {
  const { kind, count, sizeBytes, isStalled } = cell;
  const value = randomBytes(sizeBytes).toString("base64").slice(0, sizeBytes);
  const script = CLIENT_KINDS[kind](value, admin, node.http);
  await admin.del(NAME);
  await script.prepare?.();
  using crowd = new Crowd();
  const port = script.protocol === "http" ? Number(node.http.split(":")[1]) : node.redis.plain;
  const request = isStalled ? stallRequest(script) : script.request ?? Buffer.alloc(0);
  // A reply keeps the crowd from overflowing the backlog of the listener, which costs seconds.
  const greeting = script.greeting ??
    (script.protocol === "redis" ? encodeCommand("PING") : undefined);
  const verdicts: Verdict[] = [];
  for (const member of await crowd.join(port, count, greeting)) {
    if (typeof member === "string") verdicts.push(member);
    else if (isStalled) send(member, request).catch(() => {});
    else {
      crowd.exchange(member, request, script.receiptBytes ?? sizeBytes)
        .then((verdict) => verdicts.push(verdict));
    }
  }
  for (let i = 0; i < (isStalled ? UNREAD_VALUES : 1); i++) await script.broadcast?.();
  const endMs = performance.now() + 1000 * seconds * (isStalled && count < FEW_COUNT ? 0.1 : 1);
  const hasProgress = () =>
    isStalled || verdicts.includes("served") || crowd.receivedBytes >= sizeBytes;
  let slowestMs = 0;
  do {
    const startMs = performance.now();
    await visit(node, admin).catch((cause) => {
      throw new Error(`the bystander failed: ${cause.message}`);
    });
    slowestMs = Math.max(slowestMs, performance.now() - startMs);
    await sleep(BYSTANDER_PAUSE_MS);
  } while (
    verdicts.length < count &&
    performance.now() < endMs + (hasProgress() ? 0 : BYSTANDER_TIMEOUT_MS)
  );
  const groups = Map.groupBy(verdicts, (verdict) => verdict);
  const outcome = [
    ...Array.from(groups, ([verdict, { length }]) => `${length} ${verdict}`),
    `${count - verdicts.length} unfinished`,
    `bystander within ${Math.round(slowestMs)} ms`,
  ].join(", ");
  const isClean = groups.keys().every((verdict) => verdict === "served" || verdict === "rejected");
  if (!hasProgress() || !isClean) throw new Error(outcome);
  return outcome;
}

/** Returns whether the node soon closes the crowd's sockets. It first runs what they have sent. */
async function awaitDeparture({ process }: TestNode): Promise<boolean> {
  for (const endMs = performance.now() + DEPARTURE_MS; performance.now() < endMs;) {
    await sleep(BYSTANDER_PAUSE_MS);
    if (readdirSync(`/proc/${process!.pid}/fd`).length < OWN_DESCRIPTORS_MAX) return true;
  }
  return false;
}

async function fill({ nodes }: TestCluster, sizeBytes: number): Promise<void> {
  using writer = new Writer(nodes[0].redis.plain, 64 * KiB);
  await writer.write(sizeBytes);
}

/** Restarts the nodes with the data that they had at the first call, which is faster than a fill. */
async function reset(cluster: TestCluster): Promise<void> {
  await Promise.all(cluster.nodes.map((node) => cluster.kill(node)));
  for (const node of cluster.nodes) {
    const filledDir = `${node.dataDir}-filled`;
    if (existsSync(filledDir)) rmSync(node.dataDir, { recursive: true });
    else Deno.renameSync(node.dataDir, filledDir);
    cpSync(filledDir, node.dataDir, { recursive: true });
    cluster.spawn(node);
  }
  await cluster.ready();
}

/** Runs the selected cells. The same processes serve them until one fails or leaves work behind. */
export async function* runGrid(
  containers: Containers,
  options: GridOptions,
): AsyncGenerator<SceneResult> {
  await using cluster = containers.startCluster(options.nodes, options.checkout);
  await cluster.ready();
  await fill(cluster, DATA_SHARE * containers.sizeBytes);
  for (const cells = listCells(options, containers.sizeBytes); cells.length > 0;) {
    await reset(cluster);
    const [node] = cluster.nodes;
    const admin = new Redis(node.redis.plain, "127.0.0.1", {
      commandTimeout: BYSTANDER_TIMEOUT_MS,
      retryStrategy: null,
    }).on("error", () => {});
    while (cells.length > 0) {
      const cell = cells.shift()!;
      let hasLeft = false;
      const run = async () => {
        const outcome = await runCell(node, admin, cell, options.seconds);
        hasLeft = await awaitDeparture(node);
        await visit(node, admin);
        return outcome;
      };
      const result = await play(containers, { cluster }, cell.name, run, 0);
      yield result;
      if (result.failure !== undefined || !hasLeft) break;
    }
    admin.disconnect();
  }
}
