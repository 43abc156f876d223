// The last phase of the theme `edge`: the proxy gets an outbox, and tills sell through its faults.

import { listOutboxKeys } from "../../../../src/base/outbox_keys.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { CONVERGE_MS_MAX } from "./faults.ts";
import { HeadOffice } from "./head_office.ts";
import { checkLedger, KEYS, type Losses } from "./ledger.ts";
import type { Stage } from "./stage.ts";
import type { TillFault } from "./theme.ts";
import { Tills } from "./tills.ts";

const OUTBOX = { directory: "outbox", sizeBytesMax: 128 << 20 };
const WALL_OFFSET_MS_MAX = 30 * 86_400_000;

interface Day extends Losses {
  readonly stage: Stage;
  readonly office: HeadOffice;
  readonly tills: Tills;
}

async function readStatus(stage: Stage): Promise<Record<string, string | number | undefined>> {
  return (await stage.atShop("/health/ready").catch(() => undefined))?.json.outbox ?? {};
}

/** Starts the stopped proxy, and runs the day. Returns the number of sales. */
export async function runShopDay(stage: Stage, faults: readonly TillFault[]): Promise<number> {
  const office = new HeadOffice(stage);
  await office.withKv(async (kv) => {
    await kv.clear({ all: true });
    await kv.atomic().set(KEYS.fraction, 12.5).set(KEYS.basket, 0).commit();
  });
  stage.edge.config = { ...stage.edge.config, outbox: OUTBOX };
  stage.edge.start();
  const awaitDelivery = () =>
    stage.until("the outbox is delivered", CONVERGE_MS_MAX, async () => {
      const { pending, problem, rejected } = await readStatus(stage);
      return pending === 0 && problem === undefined &&
        rejected === (await office.listRejections()).length;
    });
  await awaitDelivery();
  const tills = await Tills.open(stage);
  const day: Day = { stage, office, tills, hasLostCursors: false, wasRestored: false };
  const playAll = async () => {
    for (const fault of faults) {
      await sleep(fault.afterMs);
      stage.trace.note(stage.scheduler.nowMs, "tills", `${fault.kind} for ${fault.durationMs} ms`);
      await play(day, fault);
    }
    await tills.settleOne();
    tills.isOver = true;
  };
  await Promise.all([tills.run(), playAll()]);
  await awaitDelivery();
  await checkLedger(tills.sales, tills.kv, office, day);
  await tills.kv.close();
  await stage.edge.stop();
  return tills.sales.size;
}

/** Injects a fault, and resolves when it has ended. */
async function play(day: Day, { kind, durationMs }: TillFault): Promise<void> {
  const { stage, stage: { edge }, office, tills } = day;
  const random = stage.random.stream(`fault at ${stage.scheduler.nowMs}`);
  const during = async (begin: () => unknown, end: () => unknown) => {
    begin();
    await sleep(durationMs);
    await end();
  };
  const restart = () => (random.chance(0.5) ? edge.crash() : edge.powerCut(), edge.start());
  /** Lets home get requests late, or twice, and loses its responses. */
  const loseResponses = (end: () => unknown) => {
    const late: Promise<unknown>[] = [];
    return during(
      () =>
        edge.gateway = async (send, { url }) => {
          if (url.pathname !== "/txn" || random.chance(0.3)) return await send();
          const sent = sleep(random.pick([0, 0, 2000])).then(send).then((one) => one.arrayBuffer());
          late.push(sent.catch(() => {}));
          await Promise.race([late.at(-1), sleep(500)]);
          throw new Error("connection reset");
        },
      async () => {
        await end();
        edge.gateway = undefined;
        await Promise.all(late);
      },
    );
  };
  switch (kind) {
    case "cut":
      return await during(() => stage.setCut(true), () => stage.setCut(false));
    case "offline-restart":
      return await during(() => stage.setCut(true), () => (restart(), stage.setCut(false)));
    case "crash":
      return await during(() => edge.crash(), () => edge.start());
    case "power-cut-in-write": {
      const { promise, resolve } = Promise.withResolvers<void>();
      edge.outboxDisk.onCall = () => void (random.chance(0.2) && resolve());
      await Promise.race([promise, sleep(durationMs)]);
      edge.outboxDisk.onCall = undefined;
      edge.powerCut();
      return edge.start();
    }
    case "disk-errors": {
      await tills.settleOne();
      const error = random.pick(["io", "no-space"] as const);
      await during(
        () => edge.outboxDisk.onCall = () => random.chance(0.3) ? error : undefined,
        () => edge.outboxDisk.onCall = undefined,
      );
      return await tills.settleOne();
    }
    case "node-crash": {
      const node = random.pick(stage.home.nodes);
      return await during(() => node.crash(), () => node.start());
    }
    case "wall-jump":
      return edge.jumpWall(random.between(-WALL_OFFSET_MS_MAX, WALL_OFFSET_MS_MAX));
    case "lost-responses":
      return await loseResponses(() => random.chance(0.3) && restart());
    case "gateway-resends":
      return await during(
        () =>
          edge.gateway = async (send, { url }) => {
            if (url.pathname === "/txn") await (await send()).arrayBuffer();
            return await send();
          },
        () => edge.gateway = undefined,
      );
    case "restore": {
      const backup = await office.backUp();
      await during(() => random.chance(0.5) && restart(), () => office.restore(backup));
      day.wasRestored = true;
      return;
    }
    case "lost-cursors":
      await tills.settleOne();
      day.hasLostCursors = true;
      await loseResponses(() => stage.setCut(true));
      await office.withKv((kv) => kv.clear({ prefix: listOutboxKeys(edge.config.name).cursors }));
      restart();
      stage.setCut(false);
      return await tills.settleOne(async () => {
        const { incident } = await readStatus(stage);
        if (incident !== undefined) await office.order(String(incident), "skip");
      });
  }
}
