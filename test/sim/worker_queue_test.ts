// Tests Redis job queues, on a list and on a stream, while leaders crash. Each job must be
// delivered to exactly one worker, unless the reply had an unknown outcome, and no job may be lost.

import { assert, assertEquals } from "@std/assert";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import { TestClient } from "../redis/client.ts";
import { testSeed } from "../support/seed.ts";
import { Incarnation } from "./clock.ts";
import { type IdleCluster, withIdleCluster } from "./idle_cluster.ts";
import type { SimNode } from "./sim_node.ts";

const JOBS = 80;
const PUSHED_AT_ONCE = 5;
/** Size above which a collection is stored as a large collection. */
const DOCUMENT_BYTES = 1000;
const TIMEOUT_MS = 5000;

/** Returns whether `error` means that the command definitely had no effect. */
function isRejection(error: unknown): boolean {
  return error instanceof ServerError && /^(TRYAGAIN|CLUSTERDOWN)/.test(error.message);
}

/** A Redis client that uses one node and reconnects after a failure. */
class User {
  readonly #cluster: IdleCluster;
  readonly #process: Incarnation;
  readonly #node: SimNode;
  #client: TestClient | undefined;

  constructor(cluster: IdleCluster, node: SimNode, name: string) {
    this.#cluster = cluster;
    this.#node = node;
    this.#process = new Incarnation(cluster.scheduler, name);
  }

  run(program: () => Promise<void>): void {
    this.#process.run(() => void program());
  }

  pause(durationMs = 50): Promise<void> {
    return new Promise((resolve) => this.#process.schedule(durationMs, resolve));
  }

  /**
   * Returns the reply or error, `refused` if the command had no effect, or `unknown` if it may
   * have.
   */
  async ask(...words: (string | number)[]): Promise<unknown> {
    try {
      this.#client ??= await this.#connect();
    } catch {
      await this.pause();
      return "refused";
    }
    const late = this.pause(TIMEOUT_MS).then(() => Promise.reject(new Error("no reply")));
    late.catch(() => {});
    try {
      return await Promise.race([this.#client.call(...words), late]);
    } catch (error) {
      if (!(error instanceof ServerError)) this.#client = undefined;
      await this.pause();
      if (isRejection(error)) return "refused";
      const isKnown = error instanceof ServerError && !error.message.startsWith("UNKNOWN");
      return isKnown ? error : "unknown";
    }
  }

  async #connect(): Promise<TestClient> {
    const network = this.#cluster.network.forNode(this.#process);
    const client = new TestClient(await network.dial(`${this.#node.name}:90`, 1000));
    await client.call("CONFIG", "SET", "structure-max-document-bytes", DOCUMENT_BYTES);
    return client;
  }
}

/** The operations of one kind of queue. */
interface Queue {
  push(user: User, job: string): Promise<unknown>;
  take(user: User, worker: string): Promise<unknown>;
  /** Returns the jobs that the cluster has recorded as taken. */
  taken(user: User): Promise<unknown>;
}

const QUEUES: Readonly<Record<string, Queue>> = {
  list: {
    push: (user, job) => user.ask("RPUSH", "{q}jobs", job),
    take: (user) => user.ask("LMOVE", "{q}jobs", "{q}taken", "LEFT", "RIGHT"),
    taken: (user) => user.ask("LRANGE", "{q}taken", 0, -1),
  },
  stream: {
    push: (user, job) => user.ask("XADD", "{q}events", "*", "job", job),
    async take(user, worker) {
      const reply = await user.ask(
        ...["XREADGROUP", "GROUP", "workers", worker, "COUNT", 1, "STREAMS", "{q}events", ">"],
      );
      if (!Array.isArray(reply)) return reply;
      const [[, [[, [, job]]]]] = reply;
      return job;
    },
    async taken(user) {
      const pending = await user.ask("XPENDING", "{q}events", "workers", "-", "+", 10 * JOBS);
      const entries = await user.ask("XRANGE", "{q}events", "-", "+");
      if (!Array.isArray(pending) || !Array.isArray(entries)) return "refused";
      const jobs = new Map(entries.map(([id, [, job]]) => [id, job]));
      return pending.map(([id]) => jobs.get(id));
    },
  },
};

for (const [kind, queue] of Object.entries(QUEUES)) {
  Deno.test(`a ${kind} queue neither loses nor duplicates jobs while leaders crash`, async () => {
    const seed = testSeed();
    await withIdleCluster({ nodes: 3, partitions: 1, redis: true, seed }, async (cluster) => {
      const { nodes } = cluster;
      const pushed = { surely: new Set<string>(), perhaps: new Set<string>() };
      const given: string[] = [];
      let unanswered = 0;
      let isPushed = false;
      let working = nodes.length;

      const boss = new User(cluster, nodes[0], "boss");
      boss.run(async () => {
        if (kind === "stream") {
          const make = ["XGROUP", "CREATE", "{q}events", "workers", 0, "MKSTREAM"];
          let made: unknown;
          // Any other error means that the group already exists.
          do made = await boss.ask(...make); while (made === "refused" || made === "unknown");
        }
        for (let i = 0; i < JOBS; i += PUSHED_AT_ONCE) {
          await Promise.all(Array.from({ length: PUSHED_AT_ONCE }, async (_, n) => {
            const job = `job ${i + n} ${"x".repeat(40)}`;
            const reply = await queue.push(boss, job);
            if (reply === "unknown") pushed.perhaps.add(job);
            else if (reply !== "refused") pushed.surely.add(job);
          }));
          await boss.pause();
        }
        isPushed = true;
      });
      for (const node of nodes) {
        const worker = new User(cluster, node, `worker ${node.name}`);
        worker.run(async () => {
          for (;;) {
            const wasPushed = isPushed;
            const job = await queue.take(worker, node.name);
            if (job === "unknown") unanswered++;
            else if (typeof job === "string" && job !== "refused") given.push(job);
            else if (job === null && wasPushed) break;
            else await worker.pause();
          }
          working--;
        });
      }
      for (let deaths = 0; deaths < 2; deaths++) {
        await cluster.run(400);
        const leader = nodes.find((node) =>
          cluster.replicas([node]).some(({ kind, replica }) => kind === "data" && replica.isLeader)
        );
        leader?.crash();
        await cluster.run(600);
        leader?.start();
      }
      await cluster.until("the queue is empty", 60_000, () => working === 0);

      let taken: unknown;
      boss.run(async () => {
        while (!Array.isArray(taken)) taken = await queue.taken(boss);
      });
      await cluster.until("the taken jobs are read", 20_000, () => Array.isArray(taken));
      const what = `seed ${seed}`;
      assertEquals(new Set(given).size, given.length, `${what}: a job was delivered twice`);
      const known = new Set(taken as string[]);
      assertEquals(known.size, (taken as string[]).length, `${what}: a job was taken twice`);
      assertEquals([...pushed.surely].filter((job) => !known.has(job)), [], `${what}: lost`);
      assertEquals(
        given.filter((job) => !known.has(job)),
        [],
        `${what}: delivered but not recorded as taken`,
      );
      const others = [...known].filter((job) => !given.includes(job));
      assert(
        others.length <= unanswered,
        `${what}: ${others.length} jobs were taken but not delivered`,
      );
      assert([...known].every((job) => pushed.surely.has(job) || pushed.perhaps.has(job)), what);
      assert(given.length > JOBS / 2, `${what}: ${given.length} given`);
    });
  });
}
