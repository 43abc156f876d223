// Writes every kind of data to the source. No outcome needs to be known, because the ledger records
// what was applied. Each request of a tool allows a write, so the source changes while it matters.

import { bytesFromLatin1, utf8Bytes } from "../../../../src/base/bytes.ts";
import { isWaiterKey } from "../../../../src/base/lock_keys.ts";
import { type KeyLease, type Kv, PontoonError } from "../../../../src/client/mod.ts";
import type { Network } from "../../../../src/platform/ports.ts";
import { TestClient } from "../../../redis/client.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { Cluster } from "./cluster.ts";

/** Keys that one transaction always sets to the same value. */
export const TWIN_KEYS = ["twin/a", "twin/b", "twin/c", "twin/d"];
/** Keys without a TTL that are written once, before any tool runs. */
export const FIXED_KEYS = ["fixed/0", "fixed/1", "fixed/2"];
const KINDS = ["list", "hash", "set", "zset", "stream"] as const;
type Kind = typeof KINDS[number];

const WRITERS = 2;
/** Numbers of writes that may be saved up, and that requests of tools may allow in a run. */
const CREDIT_MAX = 4;
const WRITES_MAX = 220;
/** Number of transactions during one command, and their longest pause. */
const STEADY_WRITES_MAX = 80;
const STEADY_PAUSE_MS_MAX = 60;
const REDIS_TIMEOUT_MS = 2500;
const LEASE_TTL_MS = 4500;
const HELD_TTL_MS = 60_000;
const BRIEF_TTL_MS = 2000;
const LARGE_COUNT = 45;

/** Returns whether a key's TTL is that of a lease, whose renewals are not changes. */
export function isLeased(key: string): boolean {
  return key.startsWith("{lease}") || isWaiterKey(key);
}

/** Returns the TTL that a renewal gives a leased key. */
export function findLeaseTtlMs(key: string): number {
  return !isWaiterKey(key) ? LEASE_TTL_MS : key.includes("held") ? HELD_TTL_MS : BRIEF_TTL_MS;
}

export function sleep(delayMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, delayMs));
}

function ignoreFailure(error: unknown): undefined {
  if (!(error instanceof PontoonError)) throw error;
}

export interface WorkloadDeps {
  readonly random: SeededRandom;
  readonly kv: Kv;
  readonly cluster: Cluster;
  readonly network: Network;
  readonly hasTokens: boolean;
  /** Fraction of the kinds of writes that are used. */
  readonly share: number;
}

export class Workload {
  readonly #deps: WorkloadDeps;
  readonly #writes: (() => Promise<unknown>)[];
  #writers: Promise<void>[] = [];
  /** The idle Redis connections. */
  readonly #clients: TestClient[] = [];
  #lease: KeyLease | undefined;
  #credit = 0;
  #writeCount = 0;
  #isWriting = false;
  #serial = 0;

  constructor(deps: WorkloadDeps) {
    this.#deps = deps;
    const { random, share } = deps;
    this.#writes = [
      () => this.#setTwins(),
      ...this.#allWrites().filter(() => random.chance(share)),
    ];
  }

  /** Writes the initial data. The lease and the lock are held until the end of the run. */
  async fill(): Promise<void> {
    const { kv, random } = this.#deps;
    for (const key of FIXED_KEYS) await kv.set(key, this.#item());
    if (random.chance(0.6)) {
      this.#lease = await kv.lease("{lease}", { ttlMs: LEASE_TTL_MS });
      await kv.atomic().set("{lease}/first", "x", { lease: this.#lease }).commit();
    }
    if (random.chance(0.4)) await kv.lock("held", { ttlMs: HELD_TTL_MS });
    for (const kind of KINDS) {
      if (random.chance(0.6)) await this.#grow(kind, `${kind}/0`, LARGE_COUNT);
    }
    await Promise.all([1, 2, 3].map(() => this.write(10)));
  }

  /** Makes `count` writes, sequentially. */
  async write(count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      await this.#deps.random.pick(this.#writes)().catch(ignoreFailure);
    }
  }

  /** Writes transactions while a command runs, even if the writers have used up their share. */
  async transactDuring(command: Promise<unknown>): Promise<void> {
    let isOver = false;
    command.catch(() => {}).then(() => isOver = true);
    for (let i = 0; i < STEADY_WRITES_MAX && !isOver; i++) {
      await this.#setTwins().catch(ignoreFailure);
      await sleep(this.#deps.random.int(STEADY_PAUSE_MS_MAX));
    }
  }

  /** Allows a concurrent write. */
  allow(): void {
    this.#credit = Math.min(CREDIT_MAX, this.#credit + 1);
  }

  start(): void {
    this.#isWriting = true;
    this.#writers = Array.from({ length: WRITERS }, async () => {
      const pauseMs = this.#deps.random.pick([10, 60, 150]);
      while (this.#isWriting && this.#writeCount < WRITES_MAX) {
        await sleep(this.#credit > 0 ? this.#deps.random.int(pauseMs) : 30);
        if (this.#credit <= 0 || !this.#isWriting) continue;
        this.#credit--;
        this.#writeCount++;
        await this.write(1);
      }
    });
  }

  async stop(): Promise<void> {
    this.#isWriting = false;
    await Promise.all(this.#writers);
  }

  #item(): string {
    return `item-${this.#serial++}-é\n"${"x".repeat(this.#deps.random.int(20))}`;
  }

  #ttlMs(): number {
    return this.#deps.random.pick([30, 150, 400, 2500, 40_000, 3_600_000, 7_200_000]);
  }

  /** Returns a command that sets either a TTL or an absolute deadline. */
  #expire(key: string, ttlMs: number): [string, string, number] {
    return this.#serial % 2 ? ["PEXPIREAT", key, Date.now() + ttlMs] : ["PEXPIRE", key, ttlMs];
  }

  #setTwins(): Promise<unknown> {
    const atomic = this.#deps.kv.atomic();
    const value = this.#serial++;
    for (const key of TWIN_KEYS) atomic.set(key, value);
    return atomic.commit();
  }

  /** Sends a pipeline to any node, and ignores its replies and its failure. */
  async #redis(...requests: (string | number)[][]): Promise<void> {
    const { random, cluster, network, hasTokens } = this.#deps;
    let client = this.#clients.pop();
    if (client === undefined) {
      const address = `${random.pick(cluster.nodes).name}:90`;
      const connection = await network.dial(address, REDIS_TIMEOUT_MS).catch(() => undefined);
      if (connection === undefined) return;
      client = new TestClient(connection);
      if (hasTokens) requests.unshift(["AUTH", "root"]);
    }
    const replies = await Promise.race([client.pipeline(requests), sleep(REDIS_TIMEOUT_MS)]);
    if (replies && !replies.some((reply) => reply instanceof Error)) this.#clients.push(client);
    else client.close();
  }

  #grow(kind: Kind, key: string, count: number): Promise<void> {
    const { random } = this.#deps;
    const items = Array.from({ length: count }, () => this.#item());
    const pairs = (first: () => string | number) => items.flatMap((item) => [first(), item]);
    switch (kind) {
      case "list":
        return this.#redis([random.pick(["LPUSH", "RPUSH"]), key, ...items]);
      case "hash":
        return this.#redis(["HSET", key, ...pairs(() => `f${random.int(200)}`)]);
      case "set":
        return this.#redis(["SADD", key, ...items]);
      case "zset":
        return this.#redis(["ZADD", key, ...pairs(() => random.pick([random.float(), 1, "-inf"]))]);
      case "stream":
        return this.#redis(...items.slice(0, 25).map((item) => ["XADD", key, "*", "field", item]));
    }
  }

  #allWrites(): (() => Promise<unknown>)[] {
    const { kv, random } = this.#deps;
    const name = (kind: string, count = 4) => `${kind}/${random.int(count)}`;
    const collection = (kind: Kind = random.pick(KINDS)) => `${kind}/${random.pick([0, 0, 1])}`;
    const ttl = () => random.chance(0.4) ? { ttlMs: this.#ttlMs() } : {};
    const bytes = () => random.bytes(random.int(200));
    const json = () => `{\r\n  "a": ${this.#serial++}.0,\n\t"b": [ 1e400, "\\u00e9" ]\n}\n`;
    const oddKey = () => bytesFromLatin1(`odd/${random.pick(["\xff\0", "\xc3\xa9 %2F?", '"\n'])}`);
    return [
      () => kv.set(oddKey(), bytes(), ttl()),
      () => kv.delete(oddKey()),
      () => kv.set(name("plain"), `\ufeff${this.#item()}`.repeat(random.int(12)), ttl()),
      () => kv.set(name("plain"), bytes(), { contentType: "image/png", ...ttl() }),
      () => kv.set(name("plain"), utf8Bytes(json()), { contentType: "application/json" }),
      () => kv.set(name("json"), random.pick(["7", null, 1.5, [], { a: "\u2028" }]), ttl()),
      () => {
        const [key, { ttlMs }] = [`new/${this.#serial++ % 12}`, ttl()];
        return ttlMs ? this.#redis(["SET", key, "", "PXAT", Date.now() + ttlMs]) : kv.set(key, "");
      },
      () => kv.delete(name("plain")),
      () => kv.delete(random.chance(0.3) ? collection() : name("new", 12)),
      () => kv.touch(name("plain"), random.chance(0.3) ? null : this.#ttlMs()),
      () => kv.increment("counter"),
      () => kv.clear({ prefix: random.pick(["json/", "{log}/"]) }),
      () => kv.txn({ then: [{ op: "putStamped", prefix: "{log}/", suffix: "", value: "x" }] }),
      () => kv.atomic().set(name("{lease}", 3), this.#item(), { lease: this.#lease }).commit(),
      async () => await (await kv.tryLock("brief", { ttlMs: BRIEF_TTL_MS }))?.release(),
      () => this.#redis(["SELECT", 3], ["SET", name("db"), this.#item()], ["SELECT", 0]),
      ...KINDS.map((kind) => () => this.#grow(kind, collection(kind), 1 + random.int(3))),
      () => this.#redis(["LPOP", collection("list")], ["LSET", collection("list"), 2, "set"]),
      () => this.#redis(["SPOP", collection("set")], ["ZPOPMIN", collection("zset")]),
      () => this.#redis(["HDEL", collection("hash"), `f${random.int(200)}`]),
      () => this.#redis(["XTRIM", collection("stream"), "MAXLEN", 22]),
      () =>
        this.#redis(
          ["XGROUP", "CREATE", "stream/0", name("group", 2), 0, "MKSTREAM"],
          [
            "XREADGROUP",
            "GROUP",
            name("group", 2),
            "reader",
            "COUNT",
            2,
            "STREAMS",
            "stream/0",
            ">",
          ],
        ),
      () => this.#redis(this.#expire(collection(), this.#ttlMs())),
      () => this.#redis(["PERSIST", collection()]),
      () => this.#redis(["SET", collection(), this.#item()]),
      async () => {
        const kind = random.pick(KINDS);
        await this.#redis(["DEL", `{${kind}/1}draft`]);
        await this.#grow(kind, `{${kind}/1}draft`, LARGE_COUNT);
        await this.#redis(["RENAME", `{${kind}/1}draft`, collection(kind)]);
      },
    ];
  }
}
