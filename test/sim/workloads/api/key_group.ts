// A small group of keys that several clients share, with its request generators and its history.

import type { SeededRandom } from "../../world/random.ts";
import { History } from "./history.ts";
import { LONG_TTL_MS } from "./model/database.ts";
import type { Family } from "./model/redis.ts";
import { ALL_FAMILIES, type ApiOptions, type Habit } from "./options.ts";
import { RedisGenerator } from "./redis_generator.ts";
import { TxnGenerator } from "./txn_generator.ts";

interface Revisions {
  readonly revision: number;
  readonly createRevision: number;
}

export class KeyGroup {
  readonly prefix: string;
  /** Name of the Deno KV database that holds the keys, if any. */
  readonly database: string | undefined;
  /** Keys that all frontends use. */
  readonly keys: readonly string[];
  /** Key that names the leases, and prefix of their keys. It has a hash tag in every group. */
  readonly leaseKey: string;
  /** Keys that may be attached to leases. Redis clients do not use them. */
  readonly leasedKeys: readonly string[];
  /** Key of an unsigned 64-bit counter. Redis clients do not use it. */
  readonly counterKey: string;
  /** All keys, in order. */
  readonly allKeys: readonly string[];
  readonly families: readonly Family[];
  readonly habits: readonly Habit[];
  readonly history: History;
  readonly redis: RedisGenerator;
  readonly txns: TxnGenerator;
  /** IDs of the leases that were granted. */
  readonly leases: number[] = [];
  /** Last observed revisions by key. */
  readonly revisions = new Map<string, Revisions>();
  readonly #random: SeededRandom;
  readonly #paddingMax: number;
  readonly #shortTtlMsMax: number;
  #valueCount = 0;
  readonly #recentValues = ["v"];

  /** @param nowMs returns Unix time */
  constructor(
    name: string,
    random: SeededRandom,
    options: Partial<Pick<ApiOptions, "families" | "commandShare" | "styles" | "habits">>,
    nowMs: () => number,
  ) {
    const { families = ALL_FAMILIES, commandShare = 1, styles = [], habits = [] } = options;
    this.habits = habits;
    this.#random = random;
    const drawn = Array.from({ length: random.chance(0.3) ? 2 : 1 }, () => random.pick(families));
    // Ranges of names need equal scores, which other families would change.
    this.families = drawn.includes("lex") ? ["lex"] : drawn;
    const isDatabase = styles.includes("deno-kv") && this.hasOnlyStrings && random.chance(0.6);
    this.database = isDatabase ? name : undefined;
    this.prefix = isDatabase ? `{deno/${name}}:` : random.chance(0.35) ? `{${name}}` : `${name}/`;
    this.keys = [..."abcd"].slice(random.int(3)).map((letter) => this.prefix + letter);
    this.leaseKey = `${this.prefix}l${this.isTagged ? "" : `{${name}}`}`;
    this.leasedKeys = [`${this.leaseKey}1`, `${this.leaseKey}2`];
    this.counterKey = `${this.prefix}n`;
    this.allKeys = [...this.keys, ...this.leasedKeys, this.counterKey];
    this.#paddingMax = random.pick([0, 0, 30, 200, 1200]);
    this.#shortTtlMsMax = random.pick([0, 0, 0, 0, 60, 600]);
    this.history = new History(this.allKeys, nowMs);
    this.redis = new RedisGenerator(this, random.stream("redis"), commandShare);
    this.txns = new TxnGenerator(this, random.stream("txn"));
  }

  /** Whether a hash tag puts all keys into one partition. */
  get isTagged(): boolean {
    return this.prefix.startsWith("{");
  }

  /** Whether operations on a value's bytes are safe, because no key holds a collection. */
  get hasOnlyStrings(): boolean {
    return this.families.every((family) => family === "string" || family === "bitmap");
  }

  /** Whether a key can expire during the run. */
  get hasShortTtls(): boolean {
    return this.#shortTtlMsMax > 0;
  }

  key(): string {
    return this.#random.pick(this.keys);
  }

  /** Returns a unique value, so that a lost or repeated write is visible. */
  value(): string {
    const value = `v${++this.#valueCount}` + ".".repeat(this.#random.int(this.#paddingMax + 1));
    this.#recentValues.push(value);
    return value;
  }

  /** Returns a value that a key may hold. */
  recentValue(): string {
    return this.#random.pick(this.#recentValues.slice(-6));
  }

  /** Returns one of a few collection members, so that commands often name an existing one. */
  member(): string {
    return `m${this.#random.int(6)}` + "-".repeat(this.#paddingMax >> 2);
  }

  ttlMs(): number {
    const isShort = this.#shortTtlMsMax > 0 && this.#random.chance(0.7);
    return isShort ? 1 + this.#random.int(this.#shortTtlMsMax) : LONG_TTL_MS;
  }

  /** Returns revisions to compare with: usually the last observed ones, and otherwise zeros. */
  pickRevisions(key: string): Revisions {
    const observed = this.#random.chance(0.8) ? this.revisions.get(key) : undefined;
    return observed ?? { revision: 0, createRevision: 0 };
  }
}
