// Lets a million keys expire in the same millisecond, beside an SDK watch, a Redis subscriber and a
// continuous backup.

import { Redis } from "ioredis";
import { connect } from "../../../src/client/mod.ts";
import { TestCluster } from "../../support/cluster.ts";
import { sleep, until } from "../../support/wait.ts";
import { runKv, startKv } from "../support/kv_command.ts";
import { timeMs } from "../support/measure.ts";
import { KEY_PREFIX, loadKeys, type Outcome } from "./small_keys.ts";

const KEY_COUNT = 1_000_000;
/** Share of the keys whose loading shows how far ahead the deadline must be. They do not expire. */
const TRIAL_SHARE = 0.1;
/** Time that the backup gets after the estimated end of the loading. */
const MARGIN_MS = 25_000;
const WAIT_MS_MAX = 600_000;
/** Time in which the backup records a cut after the last expiry. */
const CUT_MS = 3000;

interface Listing {
  readonly restorable: readonly { readonly fromMs: number; readonly toMs: number }[];
}

export async function measureExpiry(scale: number): Promise<Outcome> {
  const count = Math.ceil(scale * KEY_COUNT);
  await using stack = new AsyncDisposableStack();
  const cluster = stack.use(TestCluster.start({ nodes: 3, partitions: 8, redis: true }));
  await cluster.ready();
  const [first, second, third] = cluster.nodes;
  const repository = `${cluster.dir}/backup/`;
  const args = ["backup", repository, "--continuous", "-e", first.http];
  const backup = startKv(`${cluster.dir}/backup.log`, ...args);
  stack.defer(() => backup.kill("SIGKILL"));

  const trialCount = Math.ceil(TRIAL_SHARE * count);
  const trialMs = await timeMs(() => loadKeys(first.redis.plain, count, count + trialCount));
  const dueMs = Math.round(Date.now() + trialMs / TRIAL_SHARE + MARGIN_MS);
  await loadKeys(first.redis.plain, 0, count, ["PXAT", `${dueMs}`]);
  if (Date.now() > dueMs - CUT_MS) throw new Error("Cannot load the keys before they expire");

  const seen = { watch: 0, subscriber: 0 };
  let failure: string | undefined;
  const subscriber = new Redis(second.redis.plain, "127.0.0.1");
  stack.defer(() => subscriber.disconnect());
  await subscriber.config("SET", "notify-keyspace-events", "Ex");
  await subscriber.subscribe("__keyevent@0__:expired");
  subscriber.on("message", () => seen.subscriber++).on("close", () => failure ??= "disconnected");
  const kv = stack.use(await connect(third.http));
  const watch = async () => {
    for await (const { type } of kv.watch({ prefix: KEY_PREFIX })) {
      if (type === "expire") seen.watch++;
    }
  };
  watch().catch((error) => failure ??= String(error));

  const isOver = () => failure !== undefined || Math.min(seen.watch, seen.subscriber) >= count;
  await until("all expiries arrive", WAIT_MS_MAX, isOver).catch(() => {});
  const endedMs = Date.now();
  await sleep(CUT_MS);
  backup.kill("SIGTERM");
  await backup.status;
  const { restorable }: Listing = JSON.parse(await runKv("backups", repository, "-o", "json"));
  const isRestorable = restorable.some(({ fromMs, toMs }) => fromMs <= dueMs && endedMs <= toMs);
  if (!isRestorable) {
    const toSeconds = (atMs: number) => Math.round((atMs - dueMs) / 1000);
    const intervals = restorable.map(({ fromMs, toMs }) =>
      `${toSeconds(fromMs)} to ${toSeconds(toMs)}`
    );
    console.error(`Restorable, in seconds after the deadline: ${intervals.join(", ")}`);
    console.error(Deno.readTextFileSync(`${cluster.dir}/backup.log`));
  }
  const row = {
    keys: count,
    seconds: Math.round((endedMs - dueMs) / 1000),
    "seen by the watch": seen.watch,
    "seen by the subscriber": seen.subscriber,
    "gap in the backup": !isRestorable,
    failure,
  };
  return { rows: [row], holds: isRestorable && seen.watch === count && seen.subscriber === count };
}
