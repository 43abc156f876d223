// A program that uses the real SDK. It records each call as the transactions that the call equals.

import { assertEquals } from "@std/assert";
import { utf8Bytes } from "../../../../src/base/bytes.ts";
import { type Kv, type KvCache, PontoonError } from "../../../../src/client/mod.ts";
import type { TxnOperation } from "../../../../src/client/txn.ts";
import type { BatchOperation, CallOptions, ConnectOptions } from "../../../../src/client/types.ts";
import { createCheckingHooks } from "./sdk_hooks.ts";
import { assignRounds } from "../../../../src/client/batch_order.ts";
import { connectSdk, type Environment, TIMEOUT_MS } from "./environment.ts";
import type { Entry, Outcome } from "./history.ts";
import type { KeyGroup } from "./key_group.ts";
import { type Reply, UNOBSERVED } from "./model/database.ts";
import { describeRequest, type Request } from "./model/specification.ts";
import { ABORTED } from "./model/transactions.ts";
import type { STYLES } from "./options.ts";
import {
  CONFLICT,
  observe,
  showRecord,
  succeeded,
  toErrorOutcome,
  toExistsRequest,
  toRequest,
  toTxnOutcome,
  type TxnRequest,
} from "./results.ts";
import { drawReads, drawTransact } from "./transact_generator.ts";

const CACHE_INTERVAL_MS = 100;

/**
 * Returns whether two operations on one key are in a run of unconditional writes that continues
 * after them. `kv.batch()` sends all but the last write of such a run concurrently.
 */
function mayOverlapInBatch(
  operations: readonly BatchOperation[],
  earlier: number,
  later: number,
): boolean {
  const { key } = operations[later];
  const next = operations.findIndex((one, i) => i > later && one.key === key);
  return next >= 0 &&
    operations.slice(earlier, next + 1).every((one) => one.key !== key || one.op !== "get");
}

export class SdkUser {
  /** Options of the next connection. */
  options: ConnectOptions = {};
  #kv: Kv | undefined;
  #cache: { readonly prefix: string; readonly cache: KvCache } | undefined;
  /** This client's last successful call on each key, which its stale reads must reflect. */
  readonly #lastCalls = new Map<string, Entry>();

  constructor(readonly env: Environment, readonly name: string, readonly token?: string) {}

  async close(): Promise<void> {
    const kv = this.#kv;
    this.#kv = this.#cache = undefined;
    this.#lastCalls.clear();
    await kv?.close();
  }

  /** Connects unless there is a client. Returns whether there is one afterwards. */
  async connect(): Promise<boolean> {
    return (this.#kv ??= await connectSdk(this.env, this.token, {
      ...this.options,
      hooks: createCheckingHooks(),
    })) !== undefined;
  }

  async run(style: typeof STYLES.sdk[number], group: KeyGroup): Promise<void> {
    const readsBack = group.habits.includes("read-back") && this.env.random.chance(0.5);
    if (readsBack && this.env.random.chance(0.3)) await this.#openCache(group);
    await this.#run(style, group);
    // An interruption may have closed the client.
    if (readsBack && this.#kv !== undefined) await this.#readStale(group);
  }

  async #run(style: typeof STYLES.sdk[number], group: KeyGroup): Promise<unknown> {
    switch (style) {
      case "key":
        return await this.#singleKey(group);
      case "txn":
        return await this.#txn(group);
      case "atomic":
        return await this.#atomic(group);
      case "batch":
        return await this.#batch(group);
      case "list":
      case "snapshot":
        return await this.#list(group, style);
      case "clear":
        return this.env.random.chance(0.3) && await this.#clear(group);
      case "stale":
        return await this.#readStale(group);
      case "sdk-read":
        return await this.env.random.pick([this.#getMany, this.#count, this.#items])
          .call(this, group);
      case "sdk-write":
        return await this.#writeConditionally(group);
      case "transact":
        return await this.#transact(group);
    }
  }

  /** Makes and records one call, and sometimes interrupts it. */
  async #call(
    { history }: KeyGroup,
    style: string,
    requests: readonly Request[],
    run: (kv: Kv, options: CallOptions) => Promise<Outcome[]>,
    mayOverlap?: (earlier: number, later: number) => boolean,
  ): Promise<Entry[]> {
    const { random, note, interruptChance } = this.env;
    const entries = requests.map((request) => history.begin(this.name, style, request));
    history.order(entries, mayOverlap);
    const stop = new AbortController();
    const fault = random.chance(interruptChance())
      ? random.pick(["abort", "deadline", "close"])
      : "";
    const afterMs = 1 + random.int(10);
    if (fault === "abort") setTimeout(() => stop.abort(), afterMs);
    const closing = fault === "close" ? setTimeout(() => this.close(), afterMs) : undefined;
    const timeoutMs = fault === "deadline" ? afterMs : TIMEOUT_MS;
    note(this.name, `${style} ${fault} ${requests.map(describeRequest).join(" ")}`);
    const outcomes = await run(this.#kv!, { signal: stop.signal, timeoutMs }).catch((error) => {
      if (!(error instanceof PontoonError)) throw error;
      return Array(requests.length).fill(toErrorOutcome(this.env, error));
    });
    clearTimeout(closing);
    note(this.name, `-> ${JSON.stringify(outcomes)}`);
    entries.forEach((entry, i) => history.end(entry, outcomes[i]));
    return entries;
  }

  /** Records calls that later stale reads of `keys` must reflect. */
  #remember({ history }: KeyGroup, entries: readonly Entry[], keys: readonly string[]): void {
    for (const entry of this.#kv === undefined ? [] : entries) {
      const reply = typeof entry.outcome === "object" ? entry.outcome.reply : undefined;
      if (reply !== "OK" && !(Array.isArray(reply) && reply[0] === 1)) continue;
      for (const key of history.listKeys(entry.request)) {
        if (keys.includes(key)) this.#lastCalls.set(key, entry);
      }
    }
  }

  async #singleKey(group: KeyGroup): Promise<void> {
    const { random } = this.env;
    const [key, value, ttlMs] = [group.key(), group.value(), group.ttlMs()];
    const op = random.pick(["get", "get", "put", "put", "delete", "touch", "increment"] as const);
    const ifRevision = op === "put" && random.chance(0.5)
      ? group.pickRevisions(key).revision
      : undefined;
    const operation = op === "put"
      ? { op, key, value }
      : op === "touch"
      ? { op, key, ttl: ttlMs / 1000 }
      : op === "increment" && group.hasOnlyStrings
      ? { op, key, by: 2, min: 0 }
      : { op: op === "delete" ? op : "get" as const, key };
    const request = toRequest(operation, ifRevision);
    const run = async (kv: Kv, options: CallOptions): Promise<Outcome> => {
      switch (operation.op) {
        case "get": {
          const entry = await kv.get(key, options);
          observe(group, request, key, entry);
          return succeeded(showRecord(entry));
        }
        case "put": {
          const result = await kv.set(key, value, { ...options, ifRevision });
          observe(group, request, key, result);
          return result.ok ? succeeded(result.created ? "created" : "replaced") : CONFLICT;
        }
        case "delete":
          return succeeded(Number((await kv.delete(key, options)).deleted));
        case "touch": {
          const result = await kv.touch(key, ttlMs, options);
          return result.ok ? succeeded(Number(result.found)) : CONFLICT;
        }
        case "increment": {
          const result = await kv.increment(key, 2, { ...options, min: 0 });
          return result.ok ? succeeded(Number(result.value)) : CONFLICT;
        }
      }
    };
    const entries = await this.#call(
      group,
      "key",
      [request],
      async (...args) => [await run(...args)],
    );
    this.#remember(group, entries, [key]);
  }

  async #txn(group: KeyGroup): Promise<void> {
    const request: TxnRequest = { kind: "txn", document: group.txns.txn() };
    const entries = await this.#call(group, "txn", [request], async (kv, options) => {
      return [toTxnOutcome(group, request, await kv.txn(request.document, options))];
    });
    const { then } = request.document;
    this.#remember(group, entries, group.history.listKeys({ kind: "txn", document: { then } }));
  }

  async #atomic(group: KeyGroup): Promise<void> {
    const [checked, set, deleted, value] = [group.key(), group.key(), group.key(), group.value()];
    const check = { key: checked, revision: group.pickRevisions(checked).revision };
    const then: TxnOperation[] = [{ op: "delete", key: deleted }, { op: "put", key: set, value }];
    const request: Request = { kind: "txn", document: { if: [check], then } };
    const entries = await this.#call(group, "atomic", [request], async (kv, options) => {
      const { ok } = await kv.atomic().check(check).delete(deleted).set(set, value).commit(options);
      return [ok ? succeeded(UNOBSERVED, UNOBSERVED) : CONFLICT];
    });
    this.#remember(group, entries, [set, deleted]);
  }

  async #transact(group: KeyGroup): Promise<void> {
    const { random } = this.env;
    const { reads } = drawReads(this.env, group.habits);
    const isReadOnly = reads !== undefined && group.hasOnlyStrings && random.chance(0.6);
    const throws = isReadOnly && random.chance(0.5);
    const { request, run } = drawTransact(this.env, group, isReadOnly);
    if (reads && random.chance(0.6)) {
      await this.#openCache(group);
      // A cache serves reads only after a poll has caught up with this client's last call.
      await this.env.sleep(CACHE_INTERVAL_MS + random.int(CACHE_INTERVAL_MS));
    }
    await this.#call(group, "transact", [request], async (kv, options) => {
      // An error that leaves a local run must be as current as a result.
      const results = await kv.transact(async (tx) => {
        const results = await run(tx);
        if (throws) throw results;
        return results;
      }, { ...options, reads }).catch((error) => {
        if (!Array.isArray(error)) throw error;
        return error as Reply[];
      });
      return [{ reply: [1, ...results] }];
    });
  }

  async #batch(group: KeyGroup): Promise<void> {
    const { random } = this.env;
    const operations = Array.from({ length: 2 + random.int(3) }, (): BatchOperation => {
      const [op, key] = [random.pick(["get", "put", "delete"] as const), group.key()];
      return op === "put" ? { op, key, value: group.value() } : { op, key };
    });
    let racing: Promise<unknown> | undefined;
    if (group.habits.includes("repeat") && random.chance(0.7)) {
      const [key, value] = [group.key(), group.value()];
      operations.splice(0, 2, ...Array(4).fill({ op: "get", key }));
      racing = this.#call(
        group,
        "key",
        [toRequest({ op: "put", key, value })],
        async (kv, options) => {
          return [succeeded((await kv.set(key, value, options)).created ? "created" : "replaced")];
        },
      );
    }
    const requests = operations.map((operation) => toRequest(operation as TxnOperation));
    const entries = await this.#call(group, "batch", requests, async (kv, options) => {
      const results = await kv.batch(operations, options);
      const rounds = assignRounds(operations, operations.map(({ key }) => key as string));
      const isLate = results.map((one) => one.op === "error" && one.error.code === "deadline");
      return results.map((one, i) => {
        if (one.op === "error") {
          // The rounds share one deadline. Only the round that used it up needs an explanation.
          const isStarved = isLate[i] && rounds.some((round, j) => round < rounds[i] && isLate[j]);
          const onError = isStarved ? () => {} : this.env.onError;
          return toErrorOutcome({ ...this.env, onError }, one.error);
        }
        if (one.op === "get") return succeeded(showRecord(one.entry));
        const { created, deleted } = one.result as { created?: boolean; deleted?: boolean };
        return succeeded(one.op === "delete" ? Number(deleted) : created ? "created" : "replaced");
      });
    }, (earlier, later) => mayOverlapInBatch(operations, earlier, later));
    await racing;
    this.#remember(group, entries, group.keys);
  }

  async #getMany(group: KeyGroup): Promise<void> {
    const keys = Array.from({ length: 4 }, () => group.key());
    const requests = keys.map((key) => toRequest({ op: "get", key }));
    const entries = await this.#call(group, "getMany", requests, async (kv, options) => {
      return (await kv.getMany(keys, options)).map((entry) => succeeded(showRecord(entry)));
    }, () => true);
    this.#remember(group, entries, keys);
  }

  async #count(group: KeyGroup): Promise<void> {
    const key = group.key();
    await this.#call(group, "count", [toExistsRequest(key)], async (kv, options) => {
      return [{ reply: [await kv.count({ start: key, end: `${key}~` }, options)] }];
    });
  }

  /** Reads a value in pages. If all have the same revision, they are one read of the value. */
  async #items(group: KeyGroup): Promise<void> {
    const [key, pageSize] = [group.key(), 1 + this.env.random.int(3)];
    await this.#call(group, "items", [toRequest({ op: "get", key })], async (kv, options) => {
      const pages = await Array.fromAsync(kv.items(key, { ...options, pageSize })).catch(
        (error) => {
          if (error.code !== "condition-failed") throw error;
        },
      );
      if (pages?.length === 0) return [succeeded(null)];
      const isWhole = pages?.at(-1)?.next === null &&
        pages.every(({ revision }) => revision === pages[0].revision);
      if (!isWhole) return ["none"];
      if (pages.length === 1) return [succeeded(showRecord(pages[0]))];
      const items = pages.flatMap((page) => showRecord(page) as Reply[]);
      return [succeeded(items)];
    });
  }

  /** Makes a conditional delete or touch, a set with a TTL, or a bounded atomic increment. */
  async #writeConditionally(group: KeyGroup): Promise<void> {
    const [key, other, value, ttlMs] = [group.key(), group.key(), group.value(), group.ttlMs()];
    const ifRevision = group.pickRevisions(key).revision || undefined;
    const put = { op: "put", key, value, ttl: ttlMs / 1000 } as const;
    type Write = readonly [TxnRequest, (kv: Kv, options: CallOptions) => Promise<Outcome>];
    const writes: Write[] = [
      [toRequest({ op: "delete", key }, ifRevision), async (kv, options) => {
        const result = await kv.delete(key, { ...options, ifRevision });
        return result.ok ? succeeded(Number(result.deleted)) : CONFLICT;
      }],
      [toRequest({ op: "touch", key, ttl: null }, ifRevision), async (kv, options) => {
        const result = await kv.touch(key, null, { ...options, ifRevision });
        // The model counts a key only if it had a TTL to remove.
        return result.ok ? succeeded(result.found ? UNOBSERVED : 0) : CONFLICT;
      }],
      [toRequest(put), async (kv, options) => {
        const { created } = await kv.set(key, utf8Bytes(value), { ...options, ttlMs });
        return succeeded(created ? "created" : "replaced");
      }],
    ];
    const then = [{ op: "increment", key: other, by: 3, max: 5 } as const, put];
    const increments: Write[] = [
      [{ kind: "txn", document: { then } }, async (kv, options) => {
        const result = await kv.atomic().increment(other, 3, { max: 5 }).set(key, value, { ttlMs })
          .commit(options);
        if (result.ok) return succeeded(Number(result.results[0].value), UNOBSERVED);
        assertEquals(result.outOfBounds, other);
        return { reply: ABORTED };
      }],
      [toRequest({ op: "increment", key, by: -1 }), async (kv, options) => {
        return succeeded(Number(await kv.counter(key).add(-1, options)));
      }],
    ];
    const [request, run] = this.env.random.pick(
      group.hasOnlyStrings ? [...writes, ...increments] : writes,
    );
    const entries = await this.#call(
      group,
      "write",
      [request],
      async (...args) => [await run(...args)],
    );
    this.#remember(group, entries, group.keys);
  }

  /** Lists the keys. A snapshot counts as one read of all keys, and a list as one read per key. */
  async #list(group: KeyGroup, style: "list" | "snapshot"): Promise<void> {
    const { allKeys, prefix } = group;
    const { random } = this.env;
    const snapshot = style === "snapshot" || undefined;
    const then = allKeys.map((key) => ({ op: "get", key }) as const);
    const requests: Request[] = snapshot
      ? [{ kind: "txn", document: { then } }]
      : then.map((get) => toRequest(get));
    const shape = { pageSize: 1 + random.int(5), reverse: random.chance(0.3), snapshot };
    await this.#call(group, style, requests, async (kv, options) => {
      const entries = await Array.fromAsync(kv.list({ prefix }, { ...options, ...shape }));
      const listed = entries.map(({ key }) => key as string);
      const sorted = allKeys.filter((key) => listed.includes(key));
      if (String(listed) !== String(shape.reverse ? sorted.reverse() : sorted)) {
        throw new Error(`A list of ${prefix} returned ${listed}`);
      }
      const values = allKeys.map((key) => showRecord(entries[listed.indexOf(key)] ?? null));
      return snapshot ? [succeeded(...values)] : values.map((value) => succeeded(value));
    });
  }

  async #clear(group: KeyGroup): Promise<void> {
    const { keys, prefix } = group;
    const requests = keys.map((key) => ({ kind: "clear", key }) as const);
    const entries = await this.#call(group, "clear", requests, async (kv, options) => {
      await kv.clear({ prefix, end: `${keys.at(-1)}~` }, options);
      return keys.map(() => ({ reply: "OK" }));
    });
    this.#remember(group, entries, keys);
  }

  async #openCache({ prefix }: KeyGroup): Promise<void> {
    if (this.#cache?.prefix === prefix) return;
    await this.#cache?.cache.close();
    const keep = this.env.random.pick(["all", "read"] as const);
    const options = {
      keep,
      intervalMs: CACHE_INTERVAL_MS,
      signal: AbortSignal.timeout(TIMEOUT_MS),
    };
    const cache = await this.#kv!.cache({ prefix }, options).catch(() => undefined);
    this.#cache = cache && { prefix, cache };
  }

  /** Reads a key at any earlier time, but not before this client's last call on the key. */
  async #readStale(group: KeyGroup): Promise<void> {
    const { prefix } = group;
    if (this.#cache?.prefix !== prefix && this.env.random.chance(0.3)) await this.#openCache(group);
    const style = this.#cache?.prefix === prefix ? "cached" : "stale";
    const lists = group.habits.includes("branch") && this.env.random.chance(0.5);
    const keys = lists ? group.keys : [group.key()];
    const lastCalls = keys.map((key) => this.#lastCalls.get(key));
    const requests = keys.map((key) => toRequest({ op: "get", key }));
    const entries = await this.#call(group, style, requests, async (kv, callOptions) => {
      const options = { ...callOptions, consistency: "stale" } as const;
      const found = lists
        ? await Array.fromAsync(kv.list({ prefix }, options))
        : [await kv.get(keys[0], options)];
      return keys.map((key) => succeeded(showRecord(found.find((one) => one.key === key) ?? null)));
    });
    for (const i of keys.keys()) {
      const last = lastCalls[i];
      entries[i].call = last?.call ?? { order: 0, timeMs: 0 };
      if (last !== undefined) entries[i].follows.push(last);
    }
  }
}
