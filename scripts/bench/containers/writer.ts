// Writes new keys with incompressible values over the Redis protocol, from four pipelining clients.

import { randomBytes } from "node:crypto";
import { Redis } from "ioredis";
import { sleep } from "../../support/wait.ts";
import { KiB, MiB } from "./containers.ts";

const CLIENTS = 4;
/** Time without an accepted write after which a server is full. */
const FULL_MS = 4000;

export class Writer implements Disposable {
  /** Number of writes that were rejected for lack of memory. */
  rejectedCount = 0;
  readonly #clients: readonly Redis[];
  readonly #valueBytes: number;
  readonly #pool;
  #next = 0;

  constructor(port: number, valueBytes: number) {
    const options = { host: "127.0.0.1", port, maxRetriesPerRequest: 1 };
    this.#clients = Array.from({ length: CLIENTS }, () => new Redis(options).on("error", () => {}));
    this.#valueBytes = valueBytes;
    this.#pool = randomBytes(valueBytes + MiB);
  }

  /** Returns the size of the values that the server holds. */
  async measureStoredBytes(): Promise<number> {
    return await this.#clients[0].dbsize() * this.#valueBytes;
  }

  /** Lets the server evict any key. */
  async declareCache(): Promise<void> {
    await this.#clients[0].config("SET", "maxmemory-policy", "allkeys-lru");
  }

  /** Writes until `sizeBytes` are accepted or the server is full. Returns the size accepted. */
  async write(sizeBytes: number, signal?: AbortSignal): Promise<number> {
    let writtenBytes = 0;
    let acceptedMs = performance.now();
    const isOver = () =>
      writtenBytes >= sizeBytes || signal?.aborted || performance.now() - acceptedMs > FULL_MS;
    await Promise.all(this.#clients.map(async (client) => {
      while (!isOver()) {
        const errors = (await this.#writeBatch(client)).map(([error]) => error);
        const accepted = errors.filter((error) => error === null).length;
        this.rejectedCount += errors.filter((error) => error?.message.startsWith("OOM")).length;
        writtenBytes += accepted * this.#valueBytes;
        if (accepted > 0) acceptedMs = performance.now();
        if (accepted < errors.length) await sleep(200);
      }
    }));
    return writtenBytes;
  }

  async #writeBatch(client: Redis): Promise<[Error | null, unknown][]> {
    const pipeline = client.pipeline();
    for (let i = 0; i < Math.min(250, 64 * KiB / this.#valueBytes); i++) {
      const key = `k:${(Math.imul(this.#next++, 2654435761) >>> 0).toString(16).padStart(14, "0")}`;
      const at = Math.floor(Math.random() * MiB);
      pipeline.set(key, this.#pool.subarray(at, at + this.#valueBytes));
    }
    return await pipeline.exec() ?? [];
  }

  [Symbol.dispose](): void {
    for (const client of this.#clients) client.disconnect();
  }
}
