// The faults of the theme `edge`. Load faults also check the proxy's behaviour under that load.

import { problem } from "../../../../src/http/problem.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { DRIFT } from "./checks.ts";
import { FOREIGN_RESPONSES, resendLikeNginx } from "./gateways.ts";
import type { Stage } from "./stage.ts";
import type { EdgeFault, EdgeOptions } from "./theme.ts";
import type { Workload } from "./workload.ts";

/** Time in which a healed proxy catches up, even if it has to load all prefixes. */
export const CONVERGE_MS_MAX = 90_000;
/** A large collection, which is a prefix of its own. */
export const STOCK_KEY = "stock";
const WALL_OFFSET_MS_MAX = 7_200_000;
/** Error that a proxy's deadlines may keep once it has noticed a step of its clock. */
const OFFSET_ERROR_MS_MAX = 3000;
/** Rate of the widest line that a hot key outruns. A wider line costs too much CPU time. */
const OUTRUN_BYTES_PER_SECOND_MAX = 250_000;
const HOT_WRITES_PER_SECOND = 8;

/** Injects a fault, and resolves when it has ended. */
export async function play(
  stage: Stage,
  workload: Workload,
  { kind, durationMs }: EdgeFault,
  { bytesPerSecond }: EdgeOptions,
): Promise<void> {
  const { edge, home } = stage;
  const random = stage.random.stream(`fault at ${stage.scheduler.nowMs}`);
  const during = async (begin: () => unknown, end: () => unknown) => {
    await begin();
    await sleep(durationMs);
    end();
  };
  const restartOffline = () =>
    during(() => (stage.setCut(true), edge.powerCut(), edge.start()), () => stage.setCut(false));
  switch (kind) {
    case "cut":
      return await during(() => stage.setCut(true), () => stage.setCut(false));
    case "reset":
      return edge.reset();
    case "crash":
      return await during(() => edge.crash(), () => edge.start());
    case "power-cut":
      return await during(() => edge.powerCut(), () => edge.start());
    case "power-cut-in-write": {
      // The power fails just after the next sync has begun.
      const { promise, resolve } = Promise.withResolvers<void>();
      edge.disk.onCall = ({ kind }) => void (kind.startsWith("sync") && resolve());
      await Promise.race([promise, sleep(durationMs)]);
      await workload.scan(random.pick(workload.prefixes));
      edge.disk.onCall = undefined;
      edge.powerCut();
      return edge.start();
    }
    case "offline-restart":
      return await restartOffline();
    case "node-crash": {
      const node = random.pick(home.nodes);
      return await during(() => node.crash(), () => node.start());
    }
    case "full-disk": {
      const { quotaBytes } = edge.disk;
      return await during(
        () => edge.disk.quotaBytes = edge.disk.usedBytes() + random.int(20_000),
        () => edge.disk.quotaBytes = quotaBytes,
      );
    }
    case "wall-jump":
      workload.wallSpreadMs = 2 * WALL_OFFSET_MS_MAX;
      edge.clock!.setRate(1 + random.between(-DRIFT, DRIFT));
      return edge.jumpWall(random.between(-WALL_OFFSET_MS_MAX, WALL_OFFSET_MS_MAX));
    case "clock-set": {
      const setMs = stage.scheduler.nowMs;
      workload.wallSpreadMs = 2 * WALL_OFFSET_MS_MAX;
      edge.jumpWall(random.pick([-WALL_OFFSET_MS_MAX, 0, WALL_OFFSET_MS_MAX]));
      if (random.chance(0.5)) edge.powerCut(), edge.start();
      await stage.until("a poll follows the step of the clock", CONVERGE_MS_MAX, async () => {
        const { json } = await stage.atShop("/health/ready").catch(() => ({ json: {} }));
        return (json.ageMs ?? Infinity) < stage.scheduler.nowMs - setMs;
      });
      workload.wallSpreadMs = OFFSET_ERROR_MS_MAX;
      return await restartOffline();
    }
    case "hot-key":
      return await heatKey(stage, random.pick(workload.prefixes), bytesPerSecond);
    case "busy-collection":
      return await editCollection(stage, durationMs);
    case "gateway-answers":
      return await during(
        () =>
          edge.gateway = async (send, { method }) => {
            if (random.chance(0.3)) return await send();
            // A portal passes nothing on. A gateway may have done so before it fails.
            if (method !== "GET" && random.chance(0.5)) await (await send()).arrayBuffer();
            await sleep(10);
            return random.pick(FOREIGN_RESPONSES)();
          },
        () => edge.gateway = undefined,
      );
    case "gateway-resends":
      return await during(() => edge.gateway = resendLikeNginx, () => edge.gateway = undefined);
    case "lost-history":
      edge.intercept = ({ search }) => {
        if (!search.includes("after=")) return;
        edge.intercept = () => {};
        return problem("history-gone", "injected");
      };
  }
}

/** Rewrites a key at twice the line's rate, and checks that another key's write still arrives. */
async function heatKey(stage: Stage, prefix: string, bytesPerSecond: number): Promise<void> {
  const sizeBytes = 2 * Math.min(bytesPerSecond, OUTRUN_BYTES_PER_SECOND_MAX) /
    HOT_WRITES_PER_SECOND;
  const put = (name: string, body: string) =>
    stage.atHome(`/key/${prefix}${name}`, { method: "PUT", body });
  let isOver = false;
  const writing = (async () => {
    for (let i = 0; !isOver; i++) {
      await Promise.all([
        put("hot", `${i}`.padEnd(sizeBytes, ".")),
        sleep(1000 / HOT_WRITES_PER_SECOND),
      ]);
    }
  })();
  await sleep(8000);
  const price = `${stage.scheduler.nowMs}`;
  await stage.until(
    "home takes a write",
    CONVERGE_MS_MAX,
    async () => (await put("price", price)).status < 300,
  );
  await stage.until("a write arrives beside a hot key", CONVERGE_MS_MAX, async () => {
    const { json: { ready } } = await stage.atShop("/health/ready");
    return ready &&
      (await stage.atShop(`/key/${prefix}price?consistency=stale`)).json.value === price;
  });
  isOver = true;
  await writing;
  await put("hot", "");
}

/** Edits a large collection without a pause, and checks that the copy always has its items. */
async function editCollection(stage: Stage, durationMs: number): Promise<void> {
  const office = await stage.dialRedis(stage.home.nodes[0].name);
  const fields = Array.from({ length: 100 }, (_, i) => [`f${i}`, "x".repeat(200)]).flat();
  await office.pipeline([["HSET", STOCK_KEY, ...fields]]);
  for (const endMs = stage.scheduler.nowMs + durationMs; stage.scheduler.nowMs < endMs;) {
    await Promise.all([office.pipeline([["HINCRBY", STOCK_KEY, "sold", 1]]), sleep(20)]);
    const { json: { uncopied } } = await stage.atShop("/health/ready");
    if (uncopied > 0) stage.fail("a collection that fits is copied", `${STOCK_KEY} has no value`);
  }
  office.close();
}
