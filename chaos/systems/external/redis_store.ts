// Implements the gateway's `Store` on the Redis protocol, using ioredis. Commands that may have
// been executed are never resent, and indeterminate failures are reported as such.

import { Cluster, Redis, type RedisOptions } from "ioredis";
import {
  type Operation,
  type Queues,
  type Result,
  type Store,
  StoreError,
} from "../api_adapter.ts";
import { split } from "../network_layout.ts";

/** Connection and replication settings of a store. */
export interface RedisTarget {
  /** HOST:PORT addresses of the sentinels or of some cluster servers. */
  readonly servers: readonly string[];
  /** Name of the master that the sentinels monitor. */
  readonly name?: string;
  /** Number of replicas that must confirm a write. */
  readonly copies: number;
}

const COMMAND_TIMEOUT_MS = 5000;
/** Timeout of WAIT. A write that is not confirmed in time is indeterminate. */
const COPIES_TIMEOUT_MS = 1000;
const SLOTS_REFRESH_MS = 500;
/** Error prefixes that mean the command was definitely not executed. */
const REFUSED =
  /^(?:TRYAGAIN|CLUSTERDOWN|MISCONF|OOM|LOADING|READONLY|NOREPLICAS|MASTERDOWN|MOVED|ASK) /;

const OPTIONS: RedisOptions = {
  commandTimeout: COMMAND_TIMEOUT_MS,
  // A command in flight on a broken connection is indeterminate and must not be resent.
  autoResendUnfulfilledCommands: false,
  maxRetriesPerRequest: 0,
};

function encodeCommand(operation: Operation): [string, ...string[]] {
  if (operation.op === "get") return ["get", operation.key];
  if (operation.op === "delete") return ["del", operation.key];
  const lease = operation.ttlMs === undefined ? [] : ["PX", String(operation.ttlMs)];
  // The GET option returns the old value, which shows whether the key is new.
  return ["set", operation.key, operation.text, ...lease, "GET"];
}

function decodeReply({ op }: Operation, reply: unknown): Result {
  if (op === "put") return { op, created: reply === null };
  if (op === "delete") return { op, deleted: reply === 1 };
  return { op, found: reply === null ? undefined : { text: String(reply) } };
}

/** Returns a store for a single server, given as HOST:PORT. */
export function redisStore(server: string): Store {
  return createStore(single(split(server)), 0);
}

/** Returns a store that follows the master through the sentinels. */
export function sentinelStore({ servers, name, copies }: RedisTarget): Store {
  const client = single({
    sentinels: servers.map(split),
    name: name!,
    sentinelRetryStrategy: () => 100,
    // READONLY means that the server was demoted, so look up the master again.
    reconnectOnError: ({ message }) => message.startsWith("READONLY"),
  });
  return createStore(client, copies);
}

/** Returns a store for the cluster that `servers` belong to. */
export function clusterStore({ servers, copies }: RedisTarget): Store {
  const client = new Cluster(servers.map(split), {
    redisOptions: OPTIONS,
    enableOfflineQueue: false,
    clusterRetryStrategy: () => 100,
    slotsRefreshInterval: SLOTS_REFRESH_MS,
    // Follow only redirections. A command whose connection broke may have been executed.
    ...{ retryDelayOnFailover: 0, retryDelayOnClusterDown: 0, retryDelayOnTryAgain: 0 },
  });
  return createStore(client, copies);
}

function single(where: RedisOptions): Redis {
  return new Redis({
    ...OPTIONS,
    ...where,
    enableOfflineQueue: false,
    retryStrategy: () => 100,
  });
}

function createStore(client: Redis | Cluster, copies: number): Store {
  client.on("error", () => {}); // each command reports its own error
  const call = async (command: string, ...args: string[]): Promise<unknown> => {
    if (copies === 0 || command === "get") return await client.call(command, ...args);
    const wait = ["wait", copies, COPIES_TIMEOUT_MS];
    const replies = await client.pipeline([[command, ...args], wait]).exec();
    const [[error, reply], [, written]] = replies as [[Error | null, unknown], [unknown, number]];
    if (error !== null) throw error;
    if (!(written >= copies)) {
      throw new Error(`only ${written} of ${copies} replicas confirmed the write`);
    }
    return reply;
  };
  const attempt = async (command: string, ...args: string[]): Promise<unknown> => {
    if (client.status !== "ready") throw new StoreError("not connected, so nothing was sent");
    try {
      return await call(command, ...args);
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error);
      throw REFUSED.test(message) ? new StoreError(message) : new Error(message);
    }
  };
  return {
    queues: createQueues(attempt),
    ready: () => Promise.resolve(client.status === "ready"),
    add: async (key, by) => Number(await attempt("incrby", key, String(by))),
    async transact(compares, then) {
      const [[operation], [compare]] = [then, compares];
      const mustBeNew = operation?.op === "put" && compare !== undefined && "exists" in compare &&
        !compare.exists;
      if (then.length !== 1 || compares.length !== (mustBeNew ? 1 : 0)) {
        throw new StoreError("the Redis store does not support this transaction");
      }
      const reply = await attempt(...encodeCommand(operation!), ...mustBeNew ? ["NX"] : []);
      // NX left the existing value in place.
      if (mustBeNew && reply !== null) return { succeeded: false, results: [] };
      return { succeeded: true, results: [decodeReply(operation!, reply)] };
    },
  };
}

const GROUP = "workers";
const ALL = "1000000";

/**
 * Implements queues. Names that start with "stream" use a stream with a consumer group. Other names
 * use a list, with LMOVE to a second list of taken jobs.
 */
function createQueues(attempt: (command: string, ...args: string[]) => Promise<unknown>): Queues {
  const keyOf = (queue: string) => `{${queue}}`;
  const takenFrom = (queue: string) => `{${queue}}taken`;
  const isStream = (queue: string) => queue.startsWith("stream");
  const readNew = (queue: string) =>
    attempt(
      "xreadgroup",
      ...["group", GROUP, "worker", "count", "1", "streams", keyOf(queue), ">"],
    );
  return {
    async push(queue, job) {
      if (isStream(queue)) await attempt("xadd", keyOf(queue), "*", "job", job);
      else await attempt("rpush", keyOf(queue), job);
    },
    async take(queue) {
      if (!isStream(queue)) {
        const job = await attempt("lmove", keyOf(queue), takenFrom(queue), "left", "right");
        return job === null ? undefined : String(job);
      }
      const found = await readNew(queue).catch(async (error: Error) => {
        if (!error.message.startsWith("NOGROUP")) throw error;
        // The first consumer creates the group.
        await attempt("xgroup", "create", keyOf(queue), GROUP, "0", "mkstream").catch(() => {});
        return null;
      }) as [string, [string, string[]][]][] | null;
      return found?.[0]?.[1][0]?.[1][1];
    },
    async look(queue) {
      if (!isStream(queue)) {
        const [waiting, taken] = await Promise.all(
          [keyOf(queue), takenFrom(queue)].map((key) => attempt("lrange", key, "0", "-1")),
        );
        return { waiting: waiting as string[], taken: taken as string[] };
      }
      const entries = await attempt("xrange", keyOf(queue), "-", "+") as [string, string[]][];
      const pending = await attempt("xpending", keyOf(queue), GROUP, "-", "+", ALL)
        .catch((error: Error) => {
          if (error.message.startsWith("NOGROUP")) return [];
          throw error;
        }) as [string][];
      const given = new Set(pending.map(([id]) => id));
      const jobs = (isTaken: boolean) =>
        entries.filter(([id]) => given.has(id) === isTaken).map(([, [, job]]) => job!);
      return { waiting: jobs(false), taken: jobs(true) };
    },
  };
}
