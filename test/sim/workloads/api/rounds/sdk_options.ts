// Checks every method of the SDK with random combinations of its options, against a model of a few
// integers. After each write, a second client verifies all keys, and then the writer reads them in
// some way, often from its cache.

import { assert, assertEquals } from "@std/assert";
import type { Entry, Kv, PontoonError } from "../../../../../src/client/mod.ts";
import { connectSdk, TIMEOUT_MS } from "../environment.ts";
import { LEASE_TTL_MS } from "../scenario.ts";
import type { Json, Round } from "./round.ts";
import { drawArguments, type Method, STALENESS_MS, TTL_UNIT_MS } from "./sdk_arguments.ts";

const FIRST_STEPS = 4;
const LAST_STEPS = 14;
const NAMES = ["a", "b", "b0", "c"];
const LIST_TYPE = "application/x-redis-list+json";

interface Stored {
  readonly value: number;
  /** Content type, or undefined until the result of an increment has been read. */
  readonly contentType: string | undefined;
  /** TTL in units of `TTL_UNIT_MS`, or 0 without one. */
  readonly expiry: number | "lease";
  readonly revision?: number;
}

/** The model, and the client that is checked against it. */
class Scene {
  readonly records = new Map<string, Stored>();
  key = "";
  lease: { readonly signal: AbortSignal } | undefined;
  cache: { readonly error: unknown } | undefined;
  /** Position of the watch history before the first write. */
  after = "";
  #nameCount = 0;

  constructor(readonly round: Round, readonly kv: Kv, readonly prefix: string) {}

  get revision(): number {
    return this.records.get(this.key)?.revision ?? 0;
  }

  draw(method: Method, ...required: string[]): Json {
    const { round: { env }, prefix, revision, lease } = this;
    const options = drawArguments({ env, prefix, revision, lease }, method, ...required);
    // Outside a transaction, only a put can require that its key is absent.
    if (options.ifRevision === 0 && !/^(set|atomic|transact)/.test(method)) {
      delete options.ifRevision;
    }
    env.note(this.round.name, `${method} ${this.key} ${Deno.inspect(options, { depth: 0 })}`);
    return options;
  }

  drawSelector(): Json {
    const selector = this.draw("selector");
    return "start" in selector && "end" in selector
      ? selector
      : { prefix: this.prefix, ...selector };
  }

  newName(): string {
    return `${this.round.name}-${++this.#nameCount}`;
  }

  /** Applies a write to the model, and returns its expected result. */
  apply(kind: "set" | "delete" | "touch" | "increment", operand: Json, options: Json): string {
    const { ifRevision = this.revision, lease, keepTtl, ttlMs, contentType } = options;
    if (ifRevision !== this.revision) return "condition-failed";
    const before = this.records.get(this.key);
    const kept = keepTtl || kind === "increment" ? before?.expiry ?? 0 : 0;
    const expiry = lease ? "lease" : ttlMs === undefined ? kept : ttlMs / TTL_UNIT_MS;
    if (kind === "delete") this.records.delete(this.key);
    else if (kind === "set") {
      this.records.set(this.key, {
        value: operand,
        contentType: contentType ?? "application/json",
        expiry,
      });
    } else if (kind === "increment") {
      const value = bound((before?.value ?? Number(options.initial ?? 0)) + operand, options);
      if (value === undefined) return "out-of-range";
      this.records.set(this.key, { value, contentType: undefined, expiry });
    } else if (before) {
      this.records.set(this.key, { ...before, expiry: lease ? "lease" : operand / TTL_UNIT_MS });
    }
    return "ok";
  }

  /** Compares all keys with the model, which learns their revisions. */
  async verify(): Promise<void> {
    const entries = await Array.fromAsync(this.round.kv.list(this.prefix));
    for (const { key, revision, contentType } of entries) {
      const stored = this.records.get(key as string);
      if (stored) {
        this.records.set(key as string, {
          ...stored,
          revision,
          contentType: stored.contentType ?? contentType,
        });
      }
    }
    this.expect(entries, this.select({}), {});
  }

  select({ prefix = "", start = "", end = "\uffff", reverse, limit }: Json): string[] {
    const keys = [...this.records.keys()].sort()
      .filter((key) => key.startsWith(prefix) && key >= start && key < end);
    return (reverse ? keys.reverse() : keys).slice(0, limit);
  }

  readValue(key: string, { json, keysOnly }: Json): unknown {
    const stored = this.records.get(key);
    if (keysOnly || stored === undefined) return undefined;
    return json === "text" || !stored.contentType!.endsWith("json")
      ? `${stored.value}`
      : stored.value;
  }

  /** Requires that `entries` are those of `keys`. */
  expect(entries: readonly Json[], keys: readonly string[], options: Json): void {
    const found = entries.filter(({ revision }) => revision > 0).map((entry: Entry) => {
      const { key, value, contentType, revision, ttlMs = 0 } = entry;
      return [key, value, contentType, revision, Math.round(ttlMs / TTL_UNIT_MS)];
    });
    const expected = keys.filter((key) => this.records.has(key)).map((key) => {
      const { contentType, revision, expiry } = this.records.get(key)!;
      return [key, this.readValue(key, options), contentType, revision, Number(expiry) || 0];
    });
    assertEquals(found, expected, JSON.stringify({ found, expected }));
  }
}

function bound(sum: number, { beyond, ...bounds }: Json): number | undefined {
  const [min, max] = [Number(bounds.min ?? -Infinity), Number(bounds.max ?? Infinity)];
  if (min <= sum && sum <= max) return sum;
  if (beyond === "clamp") return Math.min(max, Math.max(min, sum));
  const width = max - min + 1;
  return beyond === "wrap" ? min + ((sum - min) % width + width) % width : undefined;
}

/** Returns a step that makes one write through `send`, and compares its result with the model's. */
function write(
  method: Method,
  kind: Parameters<Scene["apply"]>[0],
  send: (scene: Scene, operand: Json, options: Json) => Promise<Json>,
): Step {
  return async (scene) => {
    const { random } = scene.round.env;
    const operand = kind === "touch" ? random.pick([null, TTL_UNIT_MS]) : random.int(9) - 2;
    const options = scene.draw(method);
    if (kind === "touch" && operand !== null) delete options.lease;
    const sendOnce = () =>
      send(scene, operand, options).then(
        ({ ok, outOfBounds }) => ok ? "ok" : outOfBounds ? "out-of-range" : "condition-failed",
        (error) => {
          if (error.code === "condition-failed" || error.code === "out-of-range") return error.code;
          throw error;
        },
      );
    const result = await sendOnce();
    // The model applies the write once, however often it is sent.
    if (options.idempotencyKey !== undefined && !scene.round.env.hasClockFaults) {
      assertEquals(await sendOnce(), result);
    }
    assertEquals(result, scene.apply(kind, operand, options));
  };
}

function inTransaction(method: Method, kind: Parameters<Scene["apply"]>[0]): Step {
  return write(method, kind, (scene, operand, options) =>
    scene.kv.transact((tx) => {
      if (kind === "delete") tx.delete(scene.key, options);
      else tx[kind](scene.key, operand, options);
      return { ok: true };
    }, scene.draw("transact")));
}

function inAtomic(method: Method, kind: "set" | "increment"): Step {
  return write(
    method,
    kind,
    (scene, operand, options) =>
      scene.kv.atomic()[kind](scene.key, operand, options).commit(scene.draw("group")),
  );
}

function inBatch(kind: "set" | "delete"): Step {
  return write(kind, kind, async (scene, value, options) => {
    const fields = kind === "set" ? { op: "put", value } : { op: "delete" };
    const { timeoutMs: _, signal: __, ...own } = options;
    const operation: Json = { ...own, key: scene.key, ...fields };
    const [{ result, error }]: Json = await scene.kv.batch([operation], scene.draw("group"));
    if (error) throw error;
    return result;
  });
}

type Step = (scene: Scene) => Promise<void>;

const WRITES: readonly Step[] = [
  write("set", "set", ({ kv, key }, value, options) => kv.set(key, value, options)),
  write("delete", "delete", ({ kv, key }, _, options) => kv.delete(key, options)),
  write("touch", "touch", ({ kv, key }, ttlMs, options) => kv.touch(key, ttlMs, options)),
  write("increment", "increment", ({ kv, key }, by, options) => kv.increment(key, by, options)),
  write(
    "atomicDelete",
    "delete",
    ({ kv, key }, _, options) => kv.atomic().delete(key, options).commit(),
  ),
  inAtomic("atomicSet", "set"),
  inAtomic("atomicIncrement", "increment"),
  inBatch("set"),
  inBatch("delete"),
  inTransaction("atomicSet", "set"),
  inTransaction("atomicDelete", "delete"),
  inTransaction("transactTouch", "touch"),
  inTransaction("atomicIncrement", "increment"),
  async (scene) => {
    const selector = scene.drawSelector();
    // By default, it would outwait a full idempotency table, which takes longer than a run.
    await scene.kv.clear(selector, { timeoutMs: TIMEOUT_MS, ...scene.draw("clear") });
    for (const key of scene.select(selector)) scene.records.delete(key);
  },
];

/** Bounds the staleness of a range read, unless a cache makes it reflect the client's writes. */
async function makeCurrent({ round: { env } }: Scene, options: Json, isCached: boolean) {
  if (options.consistency !== "stale" || isCached) return options;
  if (env.hasDrift) return {};
  await env.sleep(STALENESS_MS + 1);
  return { ...options, maxStalenessMs: STALENESS_MS };
}

const list: Step = async (scene) => {
  const { kv, cache } = scene;
  const selector = scene.drawSelector();
  const drawn = scene.draw("list", ...cache ? ["consistency"] : []);
  const { cursor: resumes, ...options } = await makeCurrent(scene, drawn, cache !== undefined);
  const entries: Entry[] = [];
  let cursor: string | null | undefined;
  for await (const page of resumes ? kv.list(selector, { ...options, limit: 1 }).pages() : []) {
    entries.push(...page.entries);
    cursor = page.cursor;
  }
  const limit = (options.limit ?? Infinity) + entries.length;
  if (cursor !== null) {
    entries.push(...await Array.fromAsync(kv.list(selector, { ...options, cursor })));
  }
  if (cache?.error) return;
  scene.expect(entries, scene.select({ ...selector, ...options, limit }), options);
};

function listInTransaction(method: "transactList" | "transactQuery"): Step {
  return async (scene) => {
    const isQuery = method === "transactQuery";
    const options = scene.draw(method, "prefix");
    const selector = isQuery ? options : scene.drawSelector();
    assertEquals(
      await scene.kv.transact((tx) => tx.list(selector, options)),
      scene.select({ ...selector, ...options })
        .map((key) => ({ key, value: scene.readValue(key, options) })),
    );
  };
}

const READS: readonly Step[] = [
  ...Array(4).fill(list),
  listInTransaction("transactList"),
  listInTransaction("transactQuery"),
  async (scene) => {
    const options = scene.draw("read");
    scene.expect([await scene.kv.get(scene.key, options)], [scene.key], options);
  },
  async (scene) => {
    const [options, keys] = [scene.draw("read"), NAMES.map((name) => scene.prefix + name)];
    scene.expect(await scene.kv.getMany(keys, options), keys, options);
  },
  async (scene) => {
    const [selector, options] = [
      scene.drawSelector(),
      await makeCurrent(scene, scene.draw("count"), false),
    ];
    // Only the end of a list releases a new snapshot.
    for (const name of ["snapshot", "moment"]) delete options[name];
    assertEquals(await scene.kv.count(selector, options), scene.select(selector).length);
  },
  async (scene) => {
    const options = scene.draw("transactGet");
    const entry = await scene.kv.transact((tx) => tx.getEntry(scene.key, options));
    scene.expect([entry], [scene.key], options);
  },
];

/** Pages through a list, also from a cursor and from a snapshot that an append has overtaken. */
const readItems: Step = async (scene) => {
  const [{ kv }, key, items] = [scene, scene.newName(), [..."abcd"]];
  const add = (added: string[], ifRevision: number) => {
    const options = { ...scene.draw("addItems"), contentType: LIST_TYPE, ifRevision };
    // Only a new key takes a TTL.
    if (ifRevision > 0) delete options.ttlMs;
    return kv.addItems(key, added, options);
  };
  const { revision } = await add(items, 0);
  const { after: resumes, ...options } = scene.draw("items");
  const isPinned = "snapshot" in options;
  if (isPinned) {
    const keys = kv.list({ prefix: key }, { snapshot: true, keysOnly: true });
    await Array.fromAsync(keys);
    options.snapshot = keys.snapshot;
    await add(["late"], revision);
  }
  try {
    const first = resumes && (await kv.items(key, { ...options, pageSize: 1 }).next()).value;
    const pages = await Array.fromAsync(kv.items(key, { ...options, after: first?.next }));
    const parse = ({ value }: Json) => options.json === "text" ? JSON.parse(value) : value;
    assertEquals(pages.flatMap(parse), items.slice(resumes ? 1 : 0));
  } catch (error) {
    // The list has released its snapshot, so a node may have evicted it.
    if (!isPinned || (error as PontoonError).code !== "history-gone") throw error;
  }
};

const useQueue: Step = async (scene) => {
  const options = scene.draw("queue", "maxAttempts", "visibilityMs");
  const queue = scene.kv.queue(scene.newName(), options);
  const { lease: _, ...sending } = scene.draw("send");
  const id = await queue.send(7, sending);
  if (sending.idempotencyKey !== undefined) assertEquals(await queue.send(7, sending), id);
  const delayMs = sending.delayMs ?? sending.delay ?? 0;
  if (delayMs > 0) await scene.round.env.sleep(delayMs + 100);
  for (let attempt = 1; attempt <= options.maxAttempts; attempt++) {
    const message = (await queue.tryReceive(scene.draw("receive")))!;
    // A wrong clock, or an election, can hold the partition's time back.
    if (message === undefined && delayMs > 0 && attempt === 1) {
      const { hasClockFaults, hasDrift, mayExpireLate, waives } = scene.round.env;
      if (hasClockFaults || hasDrift || mayExpireLate || waives("a delay ends in time")) return;
    }
    assertEquals([message.id, message.attempt, await queue.tryReceive()], [id, attempt, undefined]);
    assertEquals([await message.giveBack(), await message.done()], [true, false]);
  }
  assertEquals(await queue.tryReceive(), undefined);
  assertEquals([await queue.deadLetters(), await queue.size()], [[{ id, value: 7 }], 0]);
};

const findNoLeader: Step = async (scene) =>
  assertEquals(await scene.kv.leader(scene.newName(), scene.draw("call")), undefined);

const limitRate: Step = async (scene) => {
  const [name, options] = [scene.newName(), scene.draw("rateLimit", "limit", "windowMs")];
  const { limit, cost = 1 } = options;
  for (let [i, count] = [0, 0]; i < 3; i++) {
    if (options.idempotencyKey !== undefined) options.idempotencyKey += i;
    const { allowed, remaining, retryAfterMs } = await scene.kv.rateLimit(name, options);
    const fits = count + cost <= limit;
    if (fits) count += cost;
    assertEquals([allowed, retryAfterMs === 0], [fits, fits]);
    if (count > 0) assertEquals(remaining, Math.max(0, limit - count));
  }
};

/** Replays the round's changes, which must yield the model. A watch must deliver the same ones. */
const replay: Step = async (scene) => {
  const { kv, prefix, after } = scene;
  const options = scene.draw("changes");
  const { changes, complete } = await kv.changes({ prefix }, { ...options, after });
  if (!complete || changes.length === 0) return;
  const last = [...new Map(changes.map((change) => [change.key, change])).values()];
  const present = last.filter(({ type }) => type === "put").sort((a, b) => a.key < b.key ? -1 : 1);
  scene.expect(present, scene.select({}), options);
  const { progress } = scene.draw("watch");
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const show = ({ type, key, revision, value }: Json) =>
    JSON.stringify([type, key, revision, value]);
  const owed = new Set(changes.map(show));
  for await (const event of kv.watch({ prefix }, { json: options.json, progress, after, signal })) {
    assert(event.type === "progress" ? progress : owed.delete(show(event)), show(event));
    if (owed.size === 0) break;
  }
};

async function play(scene: Scene): Promise<void> {
  const { round: { env: { random }, isLast }, kv, prefix } = scene;
  scene.after = (await kv.changes({ prefix })).cursor;
  for (let i = 0; i < (isLast ? LAST_STEPS : FIRST_STEPS); i++) {
    scene.key = prefix + random.pick(NAMES);
    await (i < 2 ? WRITES[0] : random.pick(WRITES))(scene);
    await scene.verify();
    await random.pick(READS)(scene);
  }
  await random.pick([readItems, useQueue, findNoLeader, limitRate, replay])(scene);
}

export async function checkSdkOptions(round: Round): Promise<void> {
  const { env, env: { random }, name, isLast } = round;
  const prefix = random.pick([`${name}/`, `{${name}}`]);
  const options = drawArguments({ env, prefix, revision: 0, lease: undefined }, "connect");
  await using kv = await connectSdk(env, options.token, options);
  if (kv === undefined) return;
  const scene = new Scene(round, kv, prefix);
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  if (random.chance(0.6)) {
    scene.cache = await kv.cache({ prefix }, { ...scene.draw("cache"), signal }).catch((error) => {
      if (error !== signal.reason) throw error;
      return undefined;
    });
  }
  // A fault could end a lease at any time.
  if (!isLast || !prefix.startsWith("{")) return await play(scene);
  await using lease = await kv.lease(prefix, { ...scene.draw("lease"), ttlMs: 2 * LEASE_TTL_MS });
  scene.lease = lease;
  try {
    await play(scene);
  } catch (error) {
    if (lease.signal.aborted && env.waives("a lease is kept alive")) return;
    throw error;
  }
  await lease.release();
  for (const [key, { expiry }] of scene.records) if (expiry === "lease") scene.records.delete(key);
  await scene.verify();
}
