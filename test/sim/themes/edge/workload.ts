// The programs of the theme `edge`: a writer at home, and readers, a writer, a watcher, an SDK
// client and a Redis client at the shop.

import { bytesFromLatin1 } from "../../../../src/base/bytes.ts";
import { EventParser } from "../../../../src/client/watches/sse.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import type { SeededRandom } from "../../world/random.ts";
import { EdgeChecks, type ReadContext } from "./checks.ts";
import { type Outcome, SdkProgram } from "./sdk_program.ts";
import type { Reply, Stage } from "./stage.ts";

const KEY_COUNT = 40;
/** Number of keys that one transaction writes. */
const GROUP_SIZE = 8;
const JSON_HEADERS = { "content-type": "application/json" };

export class Workload {
  readonly prefixes: readonly string[];
  /** Number of responses that were checked. */
  checkedCount = 0;
  /** The largest error that the proxy's deadlines may have, because its clock was set. */
  wallSpreadMs = 0;
  isOver = false;
  readonly #stage: Stage;
  readonly #random: SeededRandom;
  readonly #valueBytes: number;
  readonly #checks: EdgeChecks;
  readonly #sdk: SdkProgram;
  /** Whether the proxy has ever been ready. It must then stay so. */
  #wasReady = false;
  /** The outcome of each write through the proxy. Each has its own key. */
  readonly #outcomes = new Map<string, Outcome>();

  constructor(stage: Stage, prefixes: readonly string[], valueBytes: number) {
    this.prefixes = prefixes;
    this.#stage = stage;
    this.#random = stage.random.stream("workload");
    this.#valueBytes = valueBytes;
    this.#checks = new EdgeChecks(stage);
    this.#sdk = new SdkProgram(stage, this.#outcomes);
  }

  /** Writes enough for a load of several pages. */
  async fill(): Promise<void> {
    for (let i = 0; i < 2 * KEY_COUNT; i++) await this.#writeAtHome();
  }

  /** Runs the programs until `isOver` is set. */
  async run(): Promise<void> {
    const repeat = async (intervalMs: number, step: () => Promise<unknown>) => {
      while (!this.isOver) {
        await step().catch(ignoreConnectionError);
        await sleep(this.#random.between(0, 2 * intervalMs));
      }
    };
    await Promise.all([
      repeat(250, () => this.#writeAtHome()),
      repeat(300, () => this.scan(this.#random.pick(this.prefixes))),
      repeat(400, () => this.#get(this.#drawKey())),
      repeat(2000, () => this.#readBounded()),
      repeat(1000, () => this.#writeAtShop()),
      repeat(500, () => this.#watch()),
      repeat(1000, () => this.runSdkBatch()),
      repeat(1000, () => this.#readWithRedis()),
    ]);
  }

  /** Runs concurrent calls of the SDK, and returns whether all have succeeded. */
  runSdkBatch(): Promise<boolean> {
    return this.#sdk.runBatch(this.prefixes[0], [this.#drawKey(), this.#drawKey()]);
  }

  close(): Promise<void> {
    return this.#sdk.close();
  }

  /**
   * Scans a prefix at the proxy, and checks the result. Returns undefined before the first load.
   */
  async scan(prefix: string): Promise<Reply | undefined> {
    const { json: { ready } } = await this.#stage.atShop("/health/ready");
    if (this.#wasReady && !ready) {
      this.#stage.fail("the copy survives", "the proxy is no longer ready");
    }
    if (!(this.#wasReady ||= ready)) return undefined;
    const context = await this.#describeRead();
    const reply = await this.#stage.atShop(`/keys?prefix=${prefix}&consistency=stale`);
    if (reply.status !== 200) this.#stage.fail("a whole copy always serves", reply.text);
    else this.#checks.checkScan(prefix, reply, context);
    if (reply.status === 200 && context.isFollowing) this.#checks.checkLag(prefix, reply, context);
    this.checkedCount++;
    return reply;
  }

  /**
   * Checks that the writes through the proxy were applied at most once, and as their outcomes say.
   */
  async checkOutcomes(): Promise<void> {
    for (const [key, outcome] of this.#outcomes) {
      const { status, json } = await this.#stage.atHome(`/key/${key}`);
      const isRight = status === 200
        ? outcome !== "none" && json.revision === json.createRevision
        : outcome !== "applied";
      if (!isRight) {
        this.#stage.fail(
          "a forwarded write has its outcome",
          `${key} was ${outcome}: ${JSON.stringify(json)}`,
        );
      }
    }
  }

  #drawKey(): string {
    return `${this.#random.pick(this.prefixes)}${this.#random.int(KEY_COUNT)}`;
  }

  /** Draws the keys that a transaction writes together. They share a partition. */
  #drawGroup(prefix: string): string[] {
    const start = `${prefix}{${this.#random.int(2)}}`;
    return Array.from({ length: GROUP_SIZE }, (_, i) => start + i);
  }

  #drawText(): string {
    return `é\n${this.#random.int(1e9)}`.padEnd(this.#random.int(this.#valueBytes), ".");
  }

  #writeAtHome(): Promise<Reply> {
    const random = this.#random;
    const node = random.pick(this.#stage.home.nodes);
    const send = (method: string, target: string, body?: BodyInit, headers?: HeadersInit) =>
      this.#stage.atHome(target, { method, body, headers }, node);
    const target = `/key/${this.#drawKey()}`;
    switch (
      random.pick(["text", "json", "bytes", "ttl", "delete", "txn", "txn", "other"] as const)
    ) {
      case "text":
        return send("PUT", target, this.#drawText());
      case "json":
        return send(
          "PUT",
          target,
          ` {\r\n"n": 1${random.int(1e9)}000000000001.0,\n"s": ${
            JSON.stringify(this.#drawText())
          }}\n`,
          JSON_HEADERS,
        );
      case "bytes":
        return send("PUT", target, bytesFromLatin1(`\xff\0${this.#drawText()}`));
      case "ttl":
        return send("PUT", `${target}?ttl=${random.pick([1, 5, 3600])}`, this.#drawText());
      case "delete":
        return send("DELETE", target);
      case "other":
        return send("PUT", `/key/sales/${random.int(4)}`, "x");
      case "txn": {
        const then = this.#drawGroup(random.pick(this.prefixes)).map((key) =>
          random.chance(0.2) ? { op: "delete", key } : { op: "put", key, value: this.#drawText() }
        );
        return send("POST", "/txn", JSON.stringify({ then }), JSON_HEADERS);
      }
    }
  }

  async #describeRead(): Promise<ReadContext> {
    const { json: { following } } = await this.#stage.atShop("/health/ready");
    const aheadMs = following ? 0 : this.wallSpreadMs;
    return { startedMs: this.#stage.scheduler.nowMs, aheadMs, isFollowing: following };
  }

  async #get(
    key: string,
    bounds: Pick<ReadContext, "maxStalenessMs" | "minApplied"> = {},
  ): Promise<void> {
    const { maxStalenessMs, minApplied } = bounds;
    const context = { ...await this.#describeRead(), ...bounds };
    const query = maxStalenessMs === undefined ? "" : `&maxStaleness=${maxStalenessMs}`;
    const headers: HeadersInit = minApplied === undefined
      ? {}
      : { "pontoon-min-applied": `${minApplied}` };
    const reply = await this.#stage.atShop(`/key/${key}?consistency=stale${query}`, { headers });
    if (reply.status >= 500 && reply.json.code !== "internal") return;
    this.#checks.checkGet(key, reply, context);
    this.checkedCount++;
  }

  /** Writes a key at home, and reads it with a bound as soon as that requires the write. */
  async #readBounded(): Promise<void> {
    const [key, maxStalenessMs] = [this.#drawKey(), this.#random.pick([0, 200, 400, 3000])];
    await this.#stage.atHome(`/key/${key}`, { method: "PUT", body: "recent" });
    await sleep(1.1 * maxStalenessMs);
    await this.#get(key, { maxStalenessMs });
  }

  /** Reads a group at the Redis port. Scans before and after it show which versions it may see. */
  async #readWithRedis(): Promise<void> {
    const prefix = this.#random.pick(this.prefixes);
    const keys = this.#drawGroup(prefix);
    const before = await this.scan(prefix);
    if (before === undefined) return;
    const commands = this.#random.chance(0.5)
      ? [["MGET", ...keys]]
      : [["MULTI"], ...keys.map((key) => ["GET", key]), ["EXEC"]];
    const client = await this.#stage.dialRedis();
    const replies = await client.pipeline(commands).finally(() => client.close());
    // The test's client returns the end of its connection as a reply.
    if (replies.at(-1) instanceof Error) throw replies.at(-1);
    const after = await this.scan(prefix);
    this.#checks.checkValues(keys, replies.at(-1), before.json.applied, after!.json.applied);
    this.checkedCount++;
  }

  /** Writes through the proxy, and reads the write back. */
  async #writeAtShop(): Promise<void> {
    const key = `${this.prefixes[0]}shop/${this.#outcomes.size}`;
    this.#outcomes.set(key, "unknown");
    const { status, json, headers } = await this.#stage.atShop(`/key/${key}`, {
      method: "PUT",
      body: "x",
    });
    this.#outcomes.set(key, status < 300 ? "applied" : json.outcome);
    if (status < 300) await this.#get(key, { minApplied: Number(headers.get("pontoon-applied")) });
  }

  /**
   * Lists a prefix, follows it with some polls, and checks that their events lead to the copy's
   * state.
   */
  async #watch(): Promise<void> {
    const [, prefix] = this.prefixes;
    const listed = await this.scan(prefix);
    if (listed === undefined) return;
    const { home } = this.#stage;
    let { watchCursor: cursor, applied } = listed.json;
    for (let round = 0; round < 5 && !this.isOver; round++) {
      const target = `/watch?prefix=${prefix}&consistency=stale&until=now&wait=2&after=${cursor}`;
      const events = new EventParser().push((await this.#stage.atShop(target)).text);
      const end = events.pop();
      if (end?.event !== "end") return;
      const reached = { ...applied, ...JSON.parse(end.data).applied };
      const seen = events.map(({ event, data }) => ({ event, ...JSON.parse(data) }));
      for (const partition of home.partitions) {
        const puts = home.ledger.versions(partition)
          .filter(({ revision }) => revision > applied[partition] && revision <= reached[partition])
          .flatMap(({ items, revision }) =>
            [...items].filter(([key, item]) => key.startsWith(prefix) && item.revision === revision)
          )
          .map(([key, { revision }]) => `${revision} ${key}`);
        const got = seen.filter((one) => one.partition === partition && one.event === "put").map((
          { key, revision },
        ) => `${revision} ${key}`);
        if (puts.sort().join() === [...new Set(got)].sort().join()) continue;
        this.#stage.fail("a watch has every change once", `expected [${puts}], got [${got}]`);
      }
      [cursor, applied] = [end.id, reached];
      this.checkedCount++;
    }
  }
}

/** A program goes on after a crash of the proxy or of a node. */
function ignoreConnectionError(error: unknown): void {
  if (!/connection (?:reset|refused|closed)|does not respond/.test(String(error))) throw error;
}
