// The parts of `bench edge` that measure the outbox. `docs/internals/benchmarks.md` has the method.

import { fileURLToPath } from "node:url";
import { listOutboxKeys } from "../../../src/base/outbox_keys.ts";
import { cpuMs, peakResidentBytes, residentBytes } from "../../support/cluster.ts";
import { checkoutFlags } from "../../support/lock_file.ts";
import { freePorts } from "../../support/ports.ts";
import { sleep } from "../../support/wait.ts";
import { alternateRounds, closedLoop, median, ratio, timeMs } from "../support/measure.ts";
import { Background } from "../support/programs.ts";
import { awaitLive, type Home, Shop } from "./shop.ts";
import { ITEM_COUNT, pickItem, type SaleOptions, Tills } from "./tills.ts";

const SQLITE_SERVER = fileURLToPath(new URL("sqlite_server.ts", import.meta.url));
const TILL_COUNT = 64;
const ROUNDS = 5;
/** Number of sales per rejected sale, in the parts that have rejections. */
const REJECTED_EVERY = 100;
const MIB = 2 ** 20;

export interface OutboxBench extends Home {
  readonly flags: {
    readonly seconds: number;
    readonly sales: number;
    readonly "outbox-mib": number;
  };
  put(key: string, value: string): Promise<unknown>;
  /** Returns the body of a node's response to a GET. */
  get(path: string): Promise<string>;
  /** Returns the CPU time of all nodes during `work`, and the time that it takes. */
  measureNodes(work: () => Promise<unknown>): Promise<{ usedMs: number; tookMs: number }>;
  record(figure: string, value: number, target?: string): void;
}

export const OUTBOX_PARTS: Readonly<Record<string, (bench: OutboxBench) => Promise<void>>> = {
  tills: measureTills,
  lone: measureLone,
  backlog: (bench) => measureBacklog(bench, "none", "> 1000"),
  rejected: (bench) => measureBacklog(bench, "voucher", "> 500"),
  "bad-counter": (bench) => measureBacklog(bench, "counter", "> 500"),
  "outbox-idle": measureIdle,
  "outbox-full": measureFull,
};

/** Runs all tills until `sellNext` returns false. */
async function sellWhile(sellNext: () => Promise<boolean>): Promise<void> {
  await Promise.all(Array.from({ length: TILL_COUNT }, async () => {
    while (await sellNext());
  }));
}

function sellMany(
  tills: Tills,
  count: number,
  describe = (_n: number): SaleOptions => ({}),
): Promise<void> {
  let n = 0;
  return sellWhile(async () => n < count && (await tills.sell(describe(++n)), true));
}

/**
 * Lets `inFlight` tills sell in alternating rounds: at SQLite, at a proxy whose line is cut, and at
 * a proxy that is delivering.
 */
async function compareWithSqlite(bench: OutboxBench, inFlight: number) {
  const [port] = freePorts(1);
  const file = `${Deno.makeTempDirSync({ dir: bench.dir })}/sales.db`;
  const args = ["run", "--quiet", "-A", ...checkoutFlags(), SQLITE_SERVER, `${port}`, file];
  await using server = new Background(Deno.execPath(), args);
  using atServer = new Tills(`127.0.0.1:${port}`, "10");
  await using offline = await Shop.open(bench);
  await using online = await Shop.open(bench);
  await Promise.all([offline.cut(), awaitLive(`127.0.0.1:${port}`)]);
  const warmUpCount = bench.flags.sales / 10;
  for (const tills of [online.tills, offline.tills, atServer]) await sellMany(tills, warmUpCount);
  await online.awaitDelivery();
  const measure = async (tills: Tills, pid: number) => {
    const timesMs: number[] = [];
    const beforeMs = cpuMs(pid);
    const sell = async () => timesMs.push(await timeMs(() => tills.sell()));
    const { count, perSecond } = await closedLoop(inFlight, bench.flags.seconds / 60, sell);
    return { perSecond, medianMs: median(timesMs), cpuUs: 1000 * (cpuMs(pid) - beforeMs) / count };
  };
  const rounds = await alternateRounds(ROUNDS, {
    SQLite: () => measure(atServer, server.pid),
    offline: () => measure(offline.tills, offline.pid),
    // The rest of the delivery must not slow the next contender down.
    online: () => measure(online.tills, online.pid).finally(() => online.awaitDelivery()),
  });
  return (name: keyof typeof rounds, field: keyof typeof rounds.SQLite[number]) =>
    rounds[name].map((round) => round[field]);
}

async function measureTills(bench: OutboxBench): Promise<void> {
  const list = await compareWithSqlite(bench, TILL_COUNT);
  for (const name of ["SQLite", "offline", "online"] as const) {
    const rates = list(name, "perSecond");
    bench.record(`sales a second from ${TILL_COUNT} tills, ${name}`, median(rates));
    bench.record("  the server's CPU µs per sale", median(list(name, "cpuUs")));
    if (name === "SQLite") continue;
    bench.record("  times SQLite's rate", ratio(rates, list("SQLite", "perSecond")), "> 2");
  }
}

async function measureLone(bench: OutboxBench): Promise<void> {
  const list = await compareWithSqlite(bench, 1);
  for (const name of ["SQLite", "offline", "online"] as const) {
    const timesMs = list(name, "medianMs");
    bench.record(`a lone submission, median ms, ${name}`, median(timesMs));
    bench.record("  the server's CPU µs per sale", median(list(name, "cpuUs")));
    if (name === "SQLite") continue;
    bench.record("  times SQLite's time", ratio(timesMs, list("SQLite", "medianMs")), "< 1.5");
  }
}

/**
 * Delivers the sales of an outage. A `voucher` is rejected by a comparison, because another shop
 * has used it, and a `counter` by an increment, because one item's stock is not an integer.
 */
async function measureBacklog(
  bench: OutboxBench,
  cause: "none" | "voucher" | "counter",
  target: string,
): Promise<void> {
  const { sales } = bench.flags;
  await using shop = await Shop.open(bench);
  const rejectedCount = cause === "none" ? 0 : Math.floor(sales / REJECTED_EVERY);
  const nameVoucher = (i: number) => `voucher/${shop.name}/${i}`;
  if (cause === "counter") await bench.put(`stock/${shop.name}/${ITEM_COUNT}`, "12.5");
  for (let i = 1; cause === "voucher" && i <= rejectedCount; i++) {
    await bench.put(nameVoucher(i), "used");
  }
  await shop.cut();
  await sellMany(shop.tills, sales, (n) => {
    if (cause === "none" || n % REJECTED_EVERY !== 0) return {};
    if (cause === "counter") return { items: [pickItem(), ITEM_COUNT] };
    return { voucher: nameVoucher(n / REJECTED_EVERY) };
  });
  // A new process dials immediately, so the time includes no random wait for the next retry.
  await shop.kill();
  await shop.line.heal();
  await shop.start();
  const countBytes = async () => (await shop.line.counters(shop.line.all)).forwardedBytes;
  const [beforeMs, beforeBytes] = [cpuMs(shop.pid), await countBytes()];
  const { usedMs, tookMs } = await bench.measureNodes(() => shop.awaitDelivery());
  const what = cause === "none" ? "" : `, 1% with a bad ${cause}`;
  bench.record(`backlog of ${sales}${what}, sales a second`, 1000 * sales / tookMs, target);
  bench.record("  the proxy's CPU µs per sale", 1000 * (cpuMs(shop.pid) - beforeMs) / sales);
  bench.record("  the nodes' CPU µs per sale", 1000 * usedMs / sales);
  bench.record("  bytes per sale, in both directions", (await countBytes() - beforeBytes) / sales);

  const prefix = encodeURIComponent(listOutboxKeys(shop.name).rejected);
  const { count: recorded } = JSON.parse(await bench.get(`/keys?countOnly&prefix=${prefix}`));
  const applied = Number(await bench.get(`/key/total/${shop.name}/count?raw`));
  if (recorded === rejectedCount && applied === sales - rejectedCount) return;
  throw new Error(`Of ${sales} sales, home has applied ${applied} and rejected ${recorded}`);
}

/** Counts the traffic of two idle proxies concurrently. Only the second has an outbox. */
async function measureIdle(bench: OutboxBench): Promise<void> {
  const { seconds } = bench.flags;
  await using plain = await Shop.open(bench, 0);
  await using shop = await Shop.open(bench);
  await shop.tills.sell();
  await shop.awaitDelivery();
  await sleep(5000);
  const [withoutBytes, withBytes] = await Promise.all([plain, shop].map(async ({ line }) => {
    const before = await line.counters(line.all);
    await sleep(1000 * seconds);
    return (await line.counters(line.all)).forwardedBytes - before.forwardedBytes;
  }));
  bench.record(`idle bytes in ${seconds} s, without an outbox`, withoutBytes);
  bench.record("  with an outbox", withBytes, "the same polls");
}

/** Fills an outbox offline, and restarts its proxy while it is empty, a tenth full, and full. */
async function measureFull(bench: OutboxBench): Promise<void> {
  const mib = bench.flags["outbox-mib"];
  await using shop = await Shop.open(bench, mib);
  await shop.cut();
  const readStatus = async () => (await shop.readHealth()).outbox;
  const restart = async (what: string) => {
    const starts: { ms: number; cpuMs: number; bytes: number }[] = [];
    for (let i = 0; i < 3; i++) {
      await shop.kill();
      const ms = await timeMs(() => shop.start());
      starts.push({ ms, cpuMs: cpuMs(shop.pid), bytes: residentBytes(shop.pid) });
    }
    const findMedian = (field: keyof typeof starts[number]) =>
      median(starts.map((one) => one[field]));
    bench.record(`entries in ${what} outbox of ${mib} MiB`, (await readStatus()).pending);
    bench.record("  ms until a restarted proxy responds", findMedian("ms"));
    bench.record("  CPU ms until then", findMedian("cpuMs"));
    bench.record("  resident MiB then", findMedian("bytes") / MIB);
  };
  await restart("an empty");
  // The first sales show their size.
  await sellMany(shop.tills, TILL_COUNT);
  const saleBytes = (await readStatus()).sizeBytes / TILL_COUNT;
  await sellMany(shop.tills, mib * MIB / 10 / saleBytes - TILL_COUNT);
  await restart("a tenth of an");
  await sellWhile(async () => await shop.tills.submit() === 202);
  const peakBytes = peakResidentBytes(shop.pid);
  const { sizeBytes } = await readStatus();
  if (sizeBytes < mib * MIB) throw new Error(`The outbox has refused a sale at ${sizeBytes} bytes`);
  await restart("a full");
  bench.record("  resident MiB at the peak, while the tills filled it", peakBytes / MIB);
}
