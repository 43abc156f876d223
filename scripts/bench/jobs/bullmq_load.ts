// Loads a Redis port with one BullMQ producer and one worker. The producer adds a job for each that
// the worker completes, so the backlog keeps its length.

import { Redis } from "ioredis";
import { type ExternalLoad, TEXT } from "../runner/clients.ts";
import { Queue, Worker } from "../support/bullmq.ts";

export interface BullMqOptions {
  readonly name: string;
  readonly workerPort: number;
  readonly producerPort: number;
  readonly backlog: number;
  /** The prefix of all keys. BullMQ's default has no hash tag. */
  readonly prefix?: string;
  /** Number of jobs after which a round ends early. */
  readonly jobsMax: number;
}

const HOST = "127.0.0.1";
/** Length at which BullMQ trims a queue's events, which it reaches after 2,500 jobs. */
const EVENT_COUNT = 10_000;
const FILL_BATCH_SIZE = 1000;

/** Writes the backlog and a full event history directly, since adding them job by job takes long. */
async function fill({ name, workerPort, backlog, prefix = "bull" }: BullMqOptions): Promise<void> {
  const redis = new Redis(workerPort, HOST);
  const key = (suffix: string | number) => `${prefix}:${name}:${suffix}`;
  const send = async (count: number, createCommands: (id: number) => (string | number)[][]) => {
    for (let first = 1; first <= count; first += FILL_BATCH_SIZE) {
      const length = Math.min(FILL_BATCH_SIZE, count - first + 1);
      const commands = Array.from({ length }, (_, i) => createCommands(first + i)).flat();
      const [error] = (await redis.pipeline(commands).exec())!.find(([error]) => error) ?? [];
      if (error) throw error;
    }
  };
  const fields = ["name", "job", "data", `"${TEXT}"`, "opts", "{}", "timestamp", Date.now()];
  try {
    await send(
      EVENT_COUNT,
      (id) => [["xadd", key("events"), "*", "event", "waiting", "jobId", id]],
    );
    await send(backlog, (id) => [["hset", key(id), ...fields], ["lpush", key("wait"), id]]);
    await redis.set(key("id"), backlog);
  } finally {
    redis.disconnect();
  }
}

/** Returns the load. Its number of requests in flight is the worker's concurrency. */
export function createBullMqLoad(options: BullMqOptions): ExternalLoad {
  const { name, prefix, jobsMax } = options;
  const connectTo = (port: number) => ({
    connection: { host: HOST, port },
    ...prefix && { prefix },
  });
  let filled: Promise<void> | undefined;
  return {
    async run(concurrency, seconds) {
      await (filled ??= fill(options));
      const queue = new Queue(name, connectTo(options.producerPort));
      const workerOptions = { ...connectTo(options.workerPort), concurrency, autorun: false };
      const worker = new Worker(name, () => Promise.resolve(), workerOptions);
      await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);
      const end = Promise.withResolvers<void>();
      const added: Promise<unknown>[] = [];
      const startedMs = performance.now();
      worker.on("error", end.reject).on("completed", () => {
        added.push(queue.add("job", TEXT).catch(end.reject));
        if (added.length >= jobsMax || performance.now() - startedMs > 1000 * seconds) {
          end.resolve();
        }
      });
      worker.run().catch(end.reject);
      try {
        await end.promise;
        // A job counts only once its successor is in the queue.
        const count = (await Promise.all(added)).length;
        return { count, perSecond: 1000 * count / (performance.now() - startedMs) };
      } finally {
        await worker.close();
        await Promise.all(added);
        await queue.close();
      }
    },
  };
}
