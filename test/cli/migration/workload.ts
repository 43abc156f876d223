// Random writes of every kind of data, for the property test of migrations.

import { bytesFromLatin1 } from "../../../src/base/bytes.ts";
import type { Site } from "./support.ts";

const HOUR_MS = 3_600_000;
/** Number of items that makes a collection large. */
const LARGE = 600;
const KINDS = ["list", "hash", "set", "zset", "stream"] as const;

export class Workload {
  readonly #site: Site;
  readonly #denoKv: Deno.Kv;
  readonly #random: () => number;
  #count = 0;
  /** The greatest fencing token that the source has issued. */
  token = 0;

  constructor(site: Site, denoKv: Deno.Kv, random: () => number) {
    this.#site = site;
    this.#denoKv = denoKv;
    this.#random = random;
  }

  #below(limit: number): number {
    return Math.floor(this.#random() * limit);
  }

  #bytes(lengthMax: number): Uint8Array {
    return Uint8Array.from({ length: this.#below(lengthMax) }, () => this.#below(256));
  }

  #item(): string {
    return `item-${this.#count++}-é\n${"x".repeat(30)}`;
  }

  #ttlMs(): number {
    return (2 + 2 * this.#below(5)) * HOUR_MS;
  }

  /** Writes every kind of data to keys whose names contain `space`. */
  async fill(space: string): Promise<void> {
    for (const kind of KINDS) await this.#grow(kind, `${space}/${kind}/0`, LARGE);
    for (const write of this.#writes(space)) for (let i = 0; i < 4; i++) await write();
  }

  /** Keeps writing to `space` until the returned function is called. */
  keepWriting(space: string): () => Promise<void> {
    let isOver = false;
    const writes = this.#writes(space);
    const writing = (async () => {
      while (!isOver) await writes[this.#below(writes.length)]();
    })();
    writing.catch(() => {});
    return () => (isOver = true, writing);
  }

  async #grow(kind: typeof KINDS[number], key: string, count: number): Promise<void> {
    const { redis } = this.#site;
    const items = Array.from({ length: count }, () => this.#item());
    const pairs = (first: () => string | number) => items.flatMap((item) => [first(), item]);
    if (kind === "list") await redis.call(this.#below(2) ? "LPUSH" : "RPUSH", key, ...items);
    else if (kind === "hash") await redis.call("HSET", key, ...pairs(() => this.#item()));
    else if (kind === "set") await redis.call("SADD", key, ...items, this.#bytes(8));
    else if (kind === "zset") await redis.call("ZADD", key, ...pairs(() => this.#random() - 0.5));
    else await Promise.all(items.map((item) => redis.call("XADD", key, "*", "field", item)));
  }

  #writes(space: string): (() => Promise<unknown>)[] {
    const { kv, redis } = this.#site;
    const name = (kind: string, count = 8) => `${space}/${kind}/${this.#below(count)}`;
    const collection = (kind: string) => name(kind, 2);
    const anyKind = () => KINDS[this.#below(KINDS.length)];
    const ttl = () => this.#below(2) ? { ttlMs: this.#ttlMs() } : {};
    const json = () => `{\r\n  "a": ${this.#count++}.0,\n\t"b": [ 1e400, "\\u00e9" ]\n}\n`;
    const binaryKey = () =>
      bytesFromLatin1(`${space}/\xff\0${String.fromCharCode(this.#below(256))}`);
    return [
      () => kv.set(binaryKey(), this.#bytes(300), ttl()),
      () => kv.set(name("plain"), `\ufeff${this.#item()}`.repeat(this.#below(200)), ttl()),
      () =>
        kv.set(name("plain"), new TextEncoder().encode(json()), {
          contentType: "application/json",
        }),
      () =>
        kv.set(name("json"), new TextEncoder().encode(json()), { contentType: "application/json" }),
      () => kv.delete(name("plain")),
      () => kv.touch(name("plain"), this.#below(2) ? null : this.#ttlMs()),
      () => kv.atomic().set(name("pair"), this.#count++).set(name("other"), this.#count).commit(),
      () =>
        kv.txn({
          then: [{ op: "putStamped", prefix: `{${space}}/log/`, suffix: "", value: this.#item() }],
        }),
      () => this.#denoKv.set([space, this.#below(8)], new Map([[this.#count++, new Date(0)]])),
      () => this.#denoKv.atomic().sum([space, "sum"], 1n).commit(),
      () =>
        Promise.all([
          redis.call("SELECT", 3),
          redis.call("SET", name("db"), this.#bytes(20)),
          redis.call("SELECT", 0),
        ]),
      ...KINDS.map((kind) => () => this.#grow(kind, collection(kind), 1 + this.#below(3))),
      ...KINDS.map((kind) => () => this.#grow(kind, name(`small-${kind}`, 2), 1)),
      () => redis.call("LPOP", collection("list")),
      () => redis.call("SPOP", collection("set")),
      () => redis.call("ZPOPMIN", collection("zset")),
      () => redis.call("XTRIM", collection("stream"), "MAXLEN", LARGE - this.#below(20)),
      () => redis.call("PEXPIRE", collection(anyKind()), this.#ttlMs()),
      () => redis.call("PERSIST", collection(anyKind())),
      async () => {
        // A large collection is built under one name and then replaces another.
        const kind = KINDS[this.#below(4)];
        if (this.#below(4) > 0) return;
        await this.#grow(kind, `${space}/draft`, LARGE);
        await redis.call("RENAME", `${space}/draft`, `${space}/${kind}/1`);
      },
      async () => {
        await using lease = await kv.lock("fence");
        this.token = lease.token;
      },
    ];
  }
}
