// Many tasks share one SDK client, which then batches their calls and spreads their gets over the
// replicas. A get must see what another client has just written, and an increment must apply once.

import { describeFailure } from "../checks/prober.ts";
import type { SimNode } from "../world/sim_node.ts";
import { type Aim, type BurstHost, type BurstWorkload, requireThat } from "./burst.ts";
import { SharedClient } from "./shared_client.ts";

/** Numbers of tasks that read each key. With the second, the default SDK spreads its gets. */
const READER_COUNTS = [3, 20];
const WRITES_MAX = 3;
const INCREMENTS_MAX = 6;

export class BusyClientWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  readonly #client: SharedClient;
  #count = 0;

  constructor(host: BurstHost) {
    this.#host = host;
    this.#client = new SharedClient(host.env);
  }

  async burst({ node, partition }: Aim): Promise<void> {
    const { checks: { prober }, env: { random }, partitions } = this.#host;
    const createKey = (id: number) => `${prober.findTag(id)}busy${this.#count++}`;
    if (!await this.#client.connect()) return;
    await Promise.all([
      this.#followWriter(node, createKey(partition)),
      this.#followWriter(node, createKey(random.pick(partitions))),
      this.#increment(createKey(random.pick(partitions))),
    ]);
  }

  /** Writes over plain HTTP, so that the shared client is unaware of the writes. */
  async #followWriter(node: SimNode, key: string): Promise<void> {
    const { env: { random }, http } = this.#host;
    const length = random.pick(READER_COUNTS);
    for (let left = 1 + random.int(WRITES_MAX); left > 0; left--) {
      const [body, headers] = [`v${left}`, { "content-type": "text/plain" }];
      const put = { method: "PUT", path: `/key/${key}`, headers, body, keys: [key] };
      if (describeFailure(await http.send(node, put)) !== undefined) return;
      await Promise.all(Array.from({ length }, async () => {
        const { value: entry, error } = await this.#client.call([key], (kv) => kv.get(key));
        requireThat(
          "a get sees every acknowledged write",
          error !== undefined || entry?.value === body,
          () => `${key} read ${entry?.value} after the put of ${body}`,
        );
      }));
    }
  }

  async #increment(key: string): Promise<void> {
    const length = 1 + this.#host.env.random.int(INCREMENTS_MAX);
    const results = await Promise.all(
      Array.from({ length }, () => this.#client.call([key], (kv) => kv.increment(key))),
    );
    const counts = results.flatMap(({ value: result }) => result?.ok ? Number(result.value) : []);
    const countMax = results.filter(({ error }) => error?.outcome !== "none").length;
    requireThat(
      "outcomes are true",
      new Set(counts).size === counts.length && counts.every((count) => count <= countMax),
      () => `at most ${countMax} increments of ${key} -> ${counts}`,
    );
  }

  release(): Promise<void> {
    return this.#client.close();
  }
}
