// The requests of the theme `sustained-load`. The hot keys hold append-only lists of transaction IDs,
// so one history checks that the requests of all frontends are strictly serializable.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { type Kv, PontoonError, type Transaction } from "../../../../src/client/mod.ts";
import { connectSdk, type Environment, type NamedNode } from "../../workloads/api/environment.ts";
import { HttpUser, JSON_BODY } from "../../workloads/api/http_user.ts";
import type { Words } from "../../workloads/api/model/database.ts";
import { classifyFailure } from "../../workloads/api/redis/failures.ts";
import { RedisUser } from "../../workloads/api/redis_user.ts";
import { showRecord } from "../../workloads/api/results.ts";
import { ListHistory, parseList, type Step } from "../contention/history.ts";

/** Time after which a client gives up. It exceeds every bound that a scene checks. */
export const WAIT_MS_MAX = 10_000;
/** Number of commands that make a script long, and of members that make a command bulky. */
const LONG_COMMANDS = 150;
const MEMBERS = 40;
/** Time for which a `transact` callback computes, in which every writer commits once. */
const THINK_MS = 25;

const HOT_PREFIX = "hot/";
const EXPIRING_PREFIX = "expiring/";
const SETS = ["set/growing", "set/fixed"];
/** Keys that `clear` deletes. Other requests keep the second key locked. */
const [CLEARED_KEY, SHARED_KEY] = ["tmp/cleared", "tmp/shared"];

/** Lua that runs for `ARGV[1]` commands. Each passes through `pcall`, where a script must yield. */
const SPIN = "for i = 1, ARGV[1] do pcall(redis.call, 'PING') end";
/** Reads `ARGV[3]`, and appends `ARGV[2]` to `ARGV[4]` by rewriting it. */
const REWRITE = `local a, b = redis.call('GET', ARGV[3]), redis.call('GET', ARGV[4]) ${SPIN} ` +
  "redis.call('SET', ARGV[4], (b or '') .. ARGV[2]) ";
const RETURN = "return {a or '', b or ''}";
const SCRIPTS = {
  rewrite: REWRITE + RETURN,
  // Each attempt reads and writes a key that no earlier attempt has used.
  shifting: `${REWRITE} redis.call('INCR', 'shift/' .. #(a or '') .. '/' .. #(b or '')) ${RETURN}`,
  listing:
    `local listed = {} for _, key in ipairs(redis.call('KEYS', ARGV[5])) do listed[key] = key end
    local a = listed[ARGV[3]] and redis.call('GET', ARGV[3])
    local b = listed[ARGV[4]] and redis.call('GET', ARGV[4])
    redis.call('SET', ARGV[4], (b or '') .. ARGV[2]) ${RETURN}`,
  read:
    `local a = redis.call('GET', ARGV[3]) ${SPIN} local b = redis.call('GET', ARGV[4]) ${RETURN}`,
};
/** Deletes the keys of a pattern, and returns how many of the listed keys were gone by then. */
const SWEEP = `local keys = redis.call('KEYS', ARGV[2]) local gone = #keys ${SPIN}
  for _, key in ipairs(keys) do gone = gone - redis.call('DEL', key) end return gone`;
/** Bodies of an endless loop. */
const LOOPS = [
  "",
  "pcall(error)",
  "pcall(redis.call, 'PING')",
  "table.sort({3, 1, 2}, function(a, b) return a < b end)",
  "redis.call('PING')",
];

/** A request that the cluster rejected, or whose outcome is unknown. */
export class Failed extends Error {
  constructor(message: string, readonly outcome: "none" | "unknown") {
    super(message);
  }
}

function toFailed(error: unknown): Failed {
  if (error instanceof Failed) return error;
  if (!(error instanceof PontoonError)) throw error;
  return new Failed(`${error.code} (${error.status}): ${error.message}`, error.outcome);
}

function toList(value: unknown): number[] {
  return parseList(value instanceof Uint8Array ? new TextDecoder().decode(value) : value ?? "");
}

/** The state that all clients of a run share. */
export class Shared {
  readonly history = new ListHistory();
  readonly hotKeys: readonly string[];
  /** Numbers of members that were sent to the growing set, and that are known to be in it. */
  readonly members = { sent: 0, added: 0 };

  constructor({ random }: Environment) {
    this.hotKeys = Array.from({ length: 2 }, (_, i) => `${HOT_PREFIX}${i}-${random.int(100)}`);
  }
}

/** One client of each frontend, which sends one request at a time. */
export class Client {
  /** Callback inside each run of a `transact` callback, between its reads and its writes. */
  think: () => Promise<void>;
  readonly #redis: RedisUser;
  readonly #http: HttpUser;
  #kv: Kv | undefined;

  constructor(
    readonly env: Environment,
    readonly shared: Shared,
    readonly name: string,
    readonly node: NamedNode,
    readonly token?: string,
  ) {
    this.#redis = new RedisUser(env, name, token);
    this.#http = new HttpUser(env, name, token, node);
    this.think = () => env.sleep(THINK_MS);
  }

  async close(): Promise<void> {
    this.#redis.close();
    await this.#kv?.close();
  }

  /** Sends a request. Returns its error, if it fails. */
  async send(request: (client: Client) => Promise<unknown>): Promise<Failed | undefined> {
    return await request(this).then(() => undefined, toFailed);
  }

  /** Pipelines commands, and returns the last reply. */
  async redis(...commands: Words[]): Promise<unknown> {
    if (!await this.#redis.connect(this.node)) throw new Failed("connection: refused", "none");
    const replies = await this.#redis.send(commands, WAIT_MS_MAX);
    const error = [replies.at(-1), ...replies].flat().find((reply) => reply instanceof Error);
    if (error === undefined) return replies.at(-1);
    throw new Failed(error.message, classifyFailure(error) ?? "none");
  }

  /** Posts a transaction, and returns the values that it reads. */
  async txn(...then: object[]): Promise<unknown[]> {
    const body = JSON.stringify({ then });
    const request = { method: "POST", path: "/txn", headers: JSON_BODY, body };
    const response = await this.#http.send(request, WAIT_MS_MAX);
    if (response === undefined) throw new Failed("connection: no response", "unknown");
    const { results, code, detail, outcome } = JSON.parse(response.text);
    if (response.status !== 200) {
      throw new Failed(`${code} (${response.status}): ${detail}`, outcome);
    }
    const all: { op: string; record: Parameters<typeof showRecord>[0] }[] = results;
    return all.filter(({ op }) => op === "get").map(({ record }) => showRecord(record));
  }

  async sdk(): Promise<Kv> {
    this.#kv ??= await connectSdk(this.env, this.token);
    if (this.#kv === undefined) throw new Failed("connection: no node responds", "none");
    return this.#kv;
  }

  /** Returns the hot keys in a random order. */
  pickKeys(): string[] {
    const { hotKeys } = this.shared;
    return this.env.random.chance(0.5) ? [...hotKeys] : hotKeys.toReversed();
  }

  /**
   * Records a transaction that reads `reads` and then appends to `appends`. `run` receives the text
   * to append, and returns the values that it has read.
   */
  async record(
    reads: readonly string[],
    appends: readonly string[],
    run: (text: string) => Promise<unknown>,
  ): Promise<void> {
    const { history } = this.shared;
    const toSteps = (id: number, values?: unknown[]): Step[] => [
      ...reads.map((key, i) => ["r", key, values ? toList(values[i]) : null] as const),
      ...appends.map((key) => ["append", key, id] as const),
    ];
    const transaction = history.begin(toSteps);
    try {
      const values = await run(`,${transaction.id}`) as unknown[];
      history.end(transaction, "ok", toSteps(transaction.id, values));
    } catch (error) {
      history.end(transaction, toFailed(error).outcome === "none" ? "fail" : "info");
      throw error;
    }
  }
}

function runScript(
  client: Client,
  name: keyof typeof SCRIPTS,
  commands: number,
  pattern = "",
): Promise<void> {
  const keys = client.pickKeys();
  const declared = client.env.random.chance(0.7) ? keys : [];
  const command = name === "read" && client.env.random.chance(0.5) ? "EVAL_RO" : "EVAL";
  const head = [command, SCRIPTS[name], `${declared.length}`, ...declared, `${commands}`];
  return client.record(
    keys,
    name === "read" ? [] : [keys[1]],
    (text) => client.redis([...head, text, ...keys, pattern]),
  );
}

/** Runs a script that writes `key` and never ends. It must fail at its time limit, without effect. */
export async function runEndless(client: Client, key: string): Promise<void> {
  const isHot = client.shared.hotKeys.includes(key);
  const loop = client.env.random.pick(LOOPS);
  const script = `redis.call('APPEND', KEYS[1], ARGV[1]) while true do ${loop} end`;
  const run = (text: string) => client.redis(["EVAL", script, "1", key, text]);
  const error = await client.send(() => isHot ? client.record([], [key], run) : run("x"));
  assert(error !== undefined, "an endless script succeeded");
  if (!/exceeded the time limit/.test(error.message)) throw error;
  assertMatch(error.message, /nothing was done/);
  if (!isHot) assertEquals(await client.redis(["EXISTS", key]), 0, "an endless script wrote");
}

function runMulti(client: Client, ...more: Words[]): Promise<void> {
  const [read, other] = client.pickKeys();
  return client.record([read], [read, other], (text) =>
    client.redis(
      ["MULTI"],
      ["GET", read],
      ...more,
      ["APPEND", read, text],
      ["APPEND", other, text],
      ["EXEC"],
    ));
}

/** Runs a callback that reads all hot keys with `read`, and rewrites one unless it only reads. */
function runTransact(
  client: Client,
  read: (tx: Transaction, keys: string[]) => Promise<unknown[]>,
  writes = true,
): Promise<void> {
  const keys = client.pickKeys();
  return client.record(
    keys,
    writes ? [keys[0]] : [],
    async (text) =>
      (await client.sdk()).transact(async (tx) => {
        const values = await read(tx, keys);
        await client.think();
        if (writes) tx.set(keys[0], toList(values[0]).map((id) => `,${id}`).join("") + text);
        return values;
      }),
  );
}

function findValues(keys: readonly string[], entries: readonly { key: unknown; value: unknown }[]) {
  return keys.map((key) => entries.find((entry) => entry.key === key)?.value);
}

function listMembers(prefix: string): string[] {
  return Array.from({ length: MEMBERS }, (_, i) => `${prefix}${i}`);
}

/** Creates the keys that are not hot. */
export function createKeys(client: Client): Promise<unknown> {
  return client.redis(["SADD", SETS[1], ...listMembers("fixed")], ["SET", SHARED_KEY, "0"]);
}

export const REQUESTS = {
  append(client) {
    const [key] = client.pickKeys();
    return client.record([], [key], (text) => client.redis(["APPEND", key, text]));
  },
  "http-append"(client) {
    const [key] = client.pickKeys();
    return client.record([], [key], (value) => client.txn({ op: "append", key, value }));
  },
  txn(client) {
    const keys = client.pickKeys();
    return client.record([keys[0]], keys, (value) =>
      client.txn(
        { op: "get", key: keys[0] },
        ...keys.map((key) => ({ op: "append", key, value })),
        { op: "increment", key: SHARED_KEY, by: 1 },
      ));
  },
  multi: (client) => runMulti(client),
  "bulk-multi": (client) =>
    runMulti(
      client,
      ["SADD", `set/${client.name}`, ...listMembers("own")],
      ["SDIFFSTORE", `set/${client.name}`, `set/${client.name}`, SETS[1]],
      ["DEL", `set/${client.name}`, ...listMembers("absent/")],
    ),
  script: (client) => runScript(client, "rewrite", 0),
  "long-script": (client) => runScript(client, "rewrite", LONG_COMMANDS),
  "long-read": (client) => runScript(client, "read", LONG_COMMANDS),
  "shifting-script": (client) => runScript(client, "shifting", 0),
  "long-listing": (client) => runScript(client, "listing", 0, `${HOT_PREFIX}*`),
  "long-listing-all": (client) => runScript(client, "listing", 0, `*${HOT_PREFIX}*`),
  expiring: (client) =>
    client.redis(["SET", `${EXPIRING_PREFIX}${client.env.random.int(1e6)}`, "1", "PX", "60"]),
  async "long-sweep"(client) {
    const request = ["EVAL", SWEEP, "0", `${LONG_COMMANDS}`, `${EXPIRING_PREFIX}*`];
    assertEquals(await client.redis(request), 0, "a listed key was gone within its script");
  },
  endless: (client) => runEndless(client, `endless/${client.name}`),
  "endless-writer": (client) => runEndless(client, client.pickKeys()[0]),
  async "add-member"(client) {
    const { members } = client.shared;
    assertEquals(await client.redis(["SADD", SETS[0], `m${++members.sent}`]), 1);
    members.added++;
  },
  async union(client) {
    const { members } = client.shared;
    const least = members.added;
    const count = await client.redis(["SUNIONSTORE", `union/${client.name}`, ...SETS]) as number;
    const found = count - MEMBERS;
    assert(least <= found && found <= members.sent, `${found} members, not ${least} or more`);
  },
  transact: (client) => runTransact(client, (tx, keys) => Promise.all(keys.map((k) => tx.get(k)))),
  "transact-list": (client) =>
    runTransact(client, async (tx, keys) => findValues(keys, await tx.list(HOT_PREFIX))),
  "transact-read"(client) {
    // A run that reads few keys gets them in one request when it is repeated.
    const others = client.env.random.chance(0.7) ? listMembers("absent/") : [];
    return runTransact(client, async (tx, [first, second]) => {
      await Promise.all(others.map((key) => tx.get(key)));
      const value = await tx.get(first);
      await client.think();
      return [value, await tx.get(second)];
    }, false);
  },
  async "shared-read"(client) {
    await (await client.sdk()).transact(async (tx) => {
      const value = await tx.get(SHARED_KEY);
      // Only a key that is newer than the deletion of its range can stop that deletion.
      tx.set(value === undefined ? SHARED_KEY : `own/${client.name}`, value ?? 0);
    });
  },

  snapshot(client) {
    const keys = client.pickKeys();
    return client.record(keys, [], async () => {
      const list = (await client.sdk()).list({ prefix: HOT_PREFIX }, { snapshot: true });
      return findValues(keys, await Array.fromAsync(list));
    });
  },
  async clear(client) {
    const kv = await client.sdk();
    const key = `${CLEARED_KEY}/${client.name}`;
    await Promise.all([key, ...listMembers(`${key}/`)].map((key) => kv.set(key, 1)));
    await kv.clear("tmp/");
    assertEquals((await kv.get(key)).revision, 0, "a key survived the deletion of its range");
  },
} satisfies Record<string, (client: Client) => Promise<unknown>>;
export type RequestKind = keyof typeof REQUESTS;

/** Requests on keys that no other client uses. */
export const BYSTANDERS = {
  hash: (client) => client.redis(["HINCRBY", "in-apart", "n", "1"]),
  pipeline: (client) => client.redis(["SET", "in-apart", "1"], ["GET", "in-apart"]),
  script: (client) => client.redis(["EVAL", "return redis.call('INCR', KEYS[1])", "1", "in-apart"]),
  http: (client) => client.txn({ op: "increment", key: "in-apart", by: 1 }),
  sdk: async (client) => (await client.sdk()).set("in-apart", 1),
} satisfies Record<string, (client: Client) => Promise<unknown>>;
export type BystanderKind = keyof typeof BYSTANDERS;
