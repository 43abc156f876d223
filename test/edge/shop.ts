// Scripted tests of the real edge proxy in the simulator.

import { assert, assertEquals } from "@std/assert";
import { type Reply, Stage, type StageOptions } from "../sim/themes/edge/stage.ts";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";

export { sleep } from "../sim/drivers/sdk_cluster.ts";

export const JSON_TYPE = { "content-type": "application/json" };

export const SHOP_DEFAULTS = {
  seed: 1,
  partitions: 4,
  roundTripMs: 40,
  bytesPerSecond: 12.5e6,
  syncDelayMsMean: 1,
};

export class Shop extends Stage {
  get nowMs(): number {
    return this.scheduler.nowMs;
  }

  async put(key: string, body: BodyInit, headers?: HeadersInit): Promise<Reply> {
    const reply = await this.atHome(`/key/${key}`, { method: "PUT", body, headers });
    assert(reply.status < 300, reply.text);
    return reply;
  }

  async txn(then: readonly object[]): Promise<Reply> {
    const reply = await this.atHome("/txn", {
      method: "POST",
      body: JSON.stringify({ then }),
      headers: JSON_TYPE,
    });
    assertEquals(reply.status, 200, reply.text);
    return reply;
  }

  /** Writes `count` keys that start with `start`, in transactions of about a megabyte. */
  async fill(start: string, count: number, value: string): Promise<void> {
    const puts = Array.from({ length: count }, (_, i) => ({ op: "put", key: start + i, value }));
    const size = Math.min(100, Math.ceil(2 ** 20 / value.length));
    while (puts.length > 0) await this.txn(puts.splice(0, size));
  }

  stale(key: string, more = "", headers?: HeadersInit): Promise<Reply> {
    return this.atShop(`/key/${key}?consistency=stale${more}`, { headers });
  }

  async health() {
    return (await this.atShop("/health/ready").catch(() => undefined))?.json ?? {};
  }

  /** Starts the proxy, and waits until it follows home. */
  async open(limitMs = 30_000): Promise<void> {
    this.edge.start();
    await this.until("the proxy follows", limitMs, async () => (await this.health()).following);
  }

  /** Restarts the proxy after a power cut, and waits until it listens. */
  async restart(): Promise<void> {
    this.edge.powerCut();
    this.edge.start();
    await this.until("the proxy listens", 1000, async () => "ready" in await this.health());
  }

  awaitValue(key: string, value: unknown, limitMs = 5000, headers?: HeadersInit): Promise<void> {
    return this.until(
      `${key} is ${value}`,
      limitMs,
      async () => (await this.stale(key, "", headers)).json.value === value,
    );
  }

  awaitProblem(problem: string | undefined, limitMs = 60_000): Promise<void> {
    return this.until(
      `the problem is ${problem}`,
      limitMs,
      async () => (await this.health()).problem === problem,
    );
  }

  /** Returns the lines that the proxy has logged for an event. */
  findLogged(event: string): Record<string, unknown>[] {
    return this.edge.logged.filter((line) => line.event === event);
  }

  /** Connects a Redis client. It returns an error as the string `error: MESSAGE`. */
  async dial(host: string) {
    const client = await this.dialRedis(host);
    const show = (reply: unknown): unknown =>
      reply instanceof ServerError
        ? `error: ${reply.message}`
        : Array.isArray(reply)
        ? reply.map(show)
        : reply;
    return async (...words: (string | number)[]) => show((await client.pipeline([words]))[0]);
  }
}

/** Declares a test that runs beside a ready cluster, with a round trip of 40 ms to the shop. */
export function shopTest(
  name: string,
  options: Partial<StageOptions>,
  program: (shop: Shop) => Promise<void>,
): void {
  Deno.test(name, async () => {
    const shop = new Shop({ ...SHOP_DEFAULTS, ...options });
    const failure = await shop.run(() => program(shop));
    assert(failure === undefined, `${failure?.invariant}: ${failure?.message}`);
  });
}
