// A Redis client that caches one group of keys with `CLIENT TRACKING`, while other clients write
// them. It applies replies and invalidations in the order of their arrival, as client libraries do.
// Once the writes have stopped, no stale value may remain in its cache.

import { assert } from "@std/assert";
import { Push } from "../../../../src/redis_data/resp/reply_parser.ts";
import type { Environment, NamedNode } from "./environment.ts";
import type { KeyGroup } from "./key_group.ts";
import { Interrupted, Round, type Session } from "./redis/round.ts";
import { CATCH_UP_MS_MAX, waitFor } from "./rounds/round.ts";

const PAUSE_MS = 20;
const RECONNECT_MS = 200;
/** Script that reads its key twice. In between it reads another key, for which it may have to wait. */
const SCRIPT = "redis.call(ARGV[1], KEYS[1]) redis.call('EXISTS', ARGV[2]) " +
  "return redis.call(ARGV[1], KEYS[1])";

export class TrackingCache {
  readonly #values = new Map<string, unknown>();
  readonly #round: Round;
  readonly #ended: Promise<void>;
  #session: Session | undefined;
  /** The key whose value the next reply holds. */
  #reading: string | undefined;
  #nextNode: NamedNode | undefined;
  #isStopped = false;

  constructor(
    readonly env: Environment,
    readonly group: Pick<KeyGroup, "prefix" | "keys" | "hasOnlyStrings">,
    onError: (e: unknown) => void,
    /** Node of the first connection. Defaults to a random one, as for the later connections. */
    firstNode?: NamedNode,
  ) {
    this.#nextNode = firstNode;
    this.#round = new Round(env, "tracker", false);
    this.#ended = this.#run().catch(onError);
  }

  /** Returns the cached value of `key`, or undefined if there is none. */
  get(key: string): unknown {
    return this.#values.get(key);
  }

  async #run(): Promise<void> {
    const { random, sleep } = this.env;
    while (await sleep(random.int(2 * PAUSE_MS)), !this.#isStopped) {
      const key = random.pick(this.group.keys);
      if (this.#values.has(key)) continue;
      await this.#read(key, true);
      if (this.#session === undefined) await sleep(RECONNECT_MS);
    }
  }

  /** Reads a key. After a failure, it closes the connection and empties the cache. */
  async #read(key: string, caches: boolean): Promise<unknown> {
    try {
      const session = this.#session ??= await this.#connect();
      this.#reading = caches ? key : undefined;
      const { group, env: { random } } = this;
      const name = group.hasOnlyStrings ? "GET" : "EXISTS";
      const runsScript = random.chance(0.3);
      return await session.call(
        runsScript ? ["EVAL_RO", SCRIPT, "1", key, name, random.pick(group.keys)] : [name, key],
      );
    } catch (error) {
      if (!(error instanceof Interrupted)) throw error;
      this.#round[Symbol.dispose]();
      this.#session = this.#reading = undefined;
      this.#values.clear();
    }
  }

  async #connect(): Promise<Session> {
    const node = this.#nextNode;
    this.#nextNode = undefined;
    const session = await this.#round.connect({ node, resp: 3 });
    const mode = this.env.random.pick(["", ` BCAST PREFIX ${this.group.prefix}`]);
    await session.expect([`CLIENT TRACKING ON${mode}`, "OK"]);
    // Invalidations end with the connection, so libraries empty the cache even while idle.
    session.client.closed.then(() => this.#session === session && this.#values.clear());
    // In broadcast mode, the client must itself discard a reply that an invalidation overtook.
    session.client.onMessage = (message) => {
      if (!(message instanceof Push)) {
        if (this.#reading !== undefined) this.#values.set(this.#reading, message);
        return void (this.#reading = undefined);
      }
      for (const key of message.items[1] as string[] | null ?? this.group.keys) {
        this.#values.delete(key);
        if (mode !== "" && key === this.#reading) this.#reading = undefined;
      }
    };
    return session;
  }

  /** Requires that every cached value is current, or is invalidated soon. */
  async conclude(stallMs: number): Promise<void> {
    this.#isStopped = true;
    await this.#ended;
    using _ = this.#round;
    for (const key of this.group.keys) {
      const isCurrent = async () => {
        const value = await this.#read(key, false);
        return !this.#values.has(key) || String(this.#values.get(key)) === String(value);
      };
      const isValid = await waitFor(this.env, Math.max(CATCH_UP_MS_MAX, stallMs), isCurrent);
      assert(isValid, `a tracking client still caches ${key} as ${this.#values.get(key)}`);
    }
  }
}
