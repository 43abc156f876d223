// Route: a backup or a live migration of a cluster whose cache is being evicted, into a cluster that
// may have less memory. The rule of `cart/` is removed on the way, which makes its keys durable.

import { isWaiterKey } from "../../../../../src/base/lock_keys.ts";
import type { Kv } from "../../../../../src/client/mod.ts";
import { countWaiver } from "../../../checks/tally.ts";
import { require, type Scene, withClient } from "../scene.ts";
import type { Result } from "../shell.ts";
import { sleep } from "../workload.ts";
import { FILE, restore } from "./backup.ts";

const RULES = [
  { prefix: "cart/", policy: "allkeys-lru" },
  { prefix: "page/", policy: "allkeys-lru" },
  { prefix: "page/keep/", policy: "noeviction" },
] as const;
const PAGE_BYTES = 12 * 1024;
/** Number of pages that more than fill the memory of the source. */
const PAGES = 100;
/** Number of pages after which the client stops, because its durable keys would fill the source. */
const PAGES_MAX = 4 * PAGES;
/** Messages that tell the operator to reduce the writes. A shortage trims the history of changes. */
const TOO_FAST = /keeps changing faster/;
const SHORT_HISTORY = /history does not reach back/;

class CacheClient {
  /** The values that were sent for each key. */
  readonly sent = new Map<string, string[]>();
  /** The keys that were written while no rule covered them, with the time of the acknowledgement. */
  readonly durable = new Map<string, number>();
  removedMs = Infinity;
  readonly #scene: Scene;
  #count = 0;
  #isStopped = false;
  #running: Promise<void> = Promise.resolve();

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  async write(count: number): Promise<void> {
    await withClient(this.#scene.source, async (kv) => {
      for (; count > 0; count--) await this.#step(kv);
    });
  }

  /** Starts writing, and removes the rule of `cart/` after a random number of writes. */
  start(): void {
    const { random, source } = this.#scene;
    const removalAt = this.#count + random.int(20);
    this.#running = (async () => {
      while (!this.#isStopped && this.#count < PAGES_MAX || this.removedMs === Infinity) {
        if (this.#count >= removalAt && this.removedMs === Infinity) {
          await withClient(source, (kv) => kv.admin.setCache("cart/", null));
          this.removedMs = Date.now();
        }
        await this.write(2);
        await sleep(random.int(400));
      }
    })();
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#running;
  }

  async #step(kv: Kv): Promise<void> {
    const { random } = this.#scene;
    const number = this.#count++;
    const page = random.chance(0.2) ? random.int(number + 1) : number;
    const small = `${random.pick(["cart/", "order/", "page/keep/"])}${number}`;
    const isDurable = !small.startsWith("cart/") || this.removedMs < Infinity;
    for (const [key, size] of [[`page/${page}`, PAGE_BYTES], [small, 20]] as const) {
      const value = `${number}`.padEnd(size, ".");
      this.sent.getOrInsert(key, []).push(value);
      await kv.set(key, value);
    }
    if (isDurable) this.durable.set(small, Date.now());
  }
}

/** Runs a command, and follows its advice if the shortened history of changes is too short. */
async function runBesideEviction(
  { shell }: Scene,
  client: CacheClient,
  run: (flags: readonly string[]) => Promise<Result>,
): Promise<Result> {
  const flags: string[] = [];
  return await shell.retry(async () => {
    const result = await run(flags);
    if (result.code === 0) return result;
    if (TOO_FAST.test(result.err)) await client.stop();
    else if (SHORT_HISTORY.test(result.err)) flags.push("--force");
    else return result;
    countWaiver("a reader whose history has been dropped");
    return { ...result, isDisturbed: true };
  });
}

/** Returns the time before which the target must have every durable write. */
async function backUp(scene: Scene, client: CacheClient): Promise<number> {
  const { shell, source } = scene;
  const args = ["backup", FILE, "-e", source.urls, "--force", "--follow", "1500ms"];
  const { startMs } = await runBesideEviction(scene, client, () => shell.run(args));
  await client.stop();
  await restore(scene, []);
  return startMs;
}

async function follow(scene: Scene, client: CacheClient): Promise<number> {
  const { shell, source, target, random } = scene;
  const args = ["follow", source.urls, target.urls];
  const stop = { after: /^Following/, until: () => sleep(random.int(3000)) };
  await runBesideEviction(scene, client, (flags) => shell.run([...args, ...flags], { stop }));
  await client.stop();
  await runBesideEviction(scene, client, (flags) => shell.run([...args, "--finish", ...flags]));
  const [originals, copies] = [source, target].map(({ ledger }) => ledger.items());
  for (const [key, { value }] of originals) {
    const isCurrent = copies.has(key) ? copies.get(key)!.value === value : /^page\/\d/.test(key);
    require(isCurrent, "the target holds a state of the source", `${key} is lost or outdated`);
  }
  return Infinity;
}

export async function moveCaches(scene: Scene): Promise<void> {
  const { source, target, random } = scene;
  await withClient(source, async ({ admin }) => {
    for (const { prefix, policy } of RULES.toReversed()) await admin.setCache(prefix, policy);
  });
  const client = new CacheClient(scene);
  await client.write(PAGES);
  client.start();
  const completeMs = await random.pick([backUp, follow])(scene, client);

  const [originals, copies] = [source, target].map(({ ledger }) => ledger.items());
  for (const [key, writtenMs] of client.durable) {
    const isKept = originals.has(key) && (copies.has(key) || writtenMs >= completeMs);
    require(isKept, "only cache entries are evicted", `${key} is gone`);
  }
  for (const [key, { value }] of copies) {
    const isWritten = isWaiterKey(key) || client.sent.get(key)?.includes(value) === true;
    require(isWritten, "the target holds a state of the source", `${key} was never written so`);
  }
  const listRules = async () =>
    JSON.stringify((await withClient(target, ({ admin }) => admin.view())).caches);
  const allowed = [RULES.slice(1), ...client.removedMs < completeMs ? [] : [RULES]];
  // The node that responds may not have the newest map yet.
  for (let tries = 0; !allowed.map((rules) => JSON.stringify(rules)).includes(await listRules());) {
    require(tries++ < 30, "the target has the source's cache rules", await listRules());
    await sleep(500);
  }
}
