// The SDK client of the theme `edge`. Its concurrent calls form a batch, of which the proxy serves
// one part and forwards the other.

import { connect, type Kv, PontoonError } from "../../../../src/client/mod.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { Stage } from "./stage.ts";

export type Outcome = "applied" | "none" | "unknown";

export class SdkProgram {
  readonly #stage: Stage;
  readonly #random: SeededRandom;
  readonly #outcomes: Map<string, Outcome>;
  /** The highest revision of each key that the client has written or read. */
  readonly #seen = new Map<string, number>();
  /** The keys whose write was acknowledged. */
  readonly #written: string[] = [];
  #kv: Kv | undefined;

  /** Each write gets a key of its own, and records its outcome in `outcomes`. */
  constructor(stage: Stage, outcomes: Map<string, Outcome>) {
    this.#stage = stage;
    this.#random = stage.random.stream("sdk");
    this.#outcomes = outcomes;
  }

  /**
   * Writes under `prefix` while it reads `keys` and one of its own, and checks the results. Returns
   * whether every call has succeeded.
   */
  async runBatch(prefix: string, keys: readonly string[]): Promise<boolean> {
    const random = this.#random;
    const kv = this.#kv ??= await connect("http://localhost", { fetch: this.#stage.edge.fetch })
      .catch(ignoreFailure);
    if (kv === undefined) return false;
    const own = this.#written.length > 0 ? [random.pick(this.#written)] : [];
    const calls = [...keys, ...own].map((key) => () => this.#get(kv, key));
    calls.splice(random.int(calls.length + 1), 0, () => this.#set(kv, prefix));
    const results = await Promise.all(calls.map((call) => call().catch(ignoreFailure)));
    return results.every((isDone) => isDone);
  }

  async close(): Promise<void> {
    await this.#kv?.close();
  }

  async #set(kv: Kv, prefix: string): Promise<true> {
    const key = `${prefix}sdk/${this.#outcomes.size}`;
    this.#outcomes.set(key, "unknown");
    const { revision } = await kv.set(key, "x").catch((error) => {
      this.#outcomes.set(key, error.outcome);
      throw error;
    });
    this.#outcomes.set(key, "applied");
    this.#written.push(key);
    return this.#checkRevision(key, revision, 0);
  }

  async #get(kv: Kv, key: string): Promise<true> {
    const seenRevision = this.#seen.get(key) ?? 0;
    const consistency = this.#random.chance(0.7) ? "stale" : "linearizable";
    const { revision } = await kv.get(key, { consistency });
    // Other programs delete their keys, but not this client's.
    if (revision === 0 && !this.#outcomes.has(key)) return true;
    return this.#checkRevision(key, revision, seenRevision);
  }

  #checkRevision(key: string, revision: number, seenRevision: number): true {
    const { home } = this.#stage;
    const versions = home.ledger.versions(home.partitionOf(key));
    if (revision < seenRevision) {
      const message = `${key} went from revision ${seenRevision} to ${revision}`;
      this.#stage.fail("the SDK sees what it has written or read", message);
    } else if (!versions.some(({ items }) => items.get(key)?.revision === revision)) {
      this.#stage.fail("each call gets its own result", `${key} never had revision ${revision}`);
    }
    this.#seen.set(key, Math.max(revision, this.#seen.get(key) ?? 0));
    return true;
  }
}

function ignoreFailure(error: unknown): undefined {
  if (!(error instanceof PontoonError && error.retryable)) throw error;
}
