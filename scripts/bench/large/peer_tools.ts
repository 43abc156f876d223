// Times what etcd and Redis offer in place of the bulk tools, on the keys of `small_keys.ts`.
//
//            etcd                                    Redis
//   import   transactions of 1,000 puts, as JSON     redis-cli --pipe
//   backup   a snapshot, through the JSON gateway    SAVE
//   export   a range of all keys, as JSON            SCAN and MGET
//   restore  a start from the data directory         a start from the saved file

import { Redis } from "ioredis";
import { cpuMs, residentBytes } from "../../support/cluster.ts";
import { freePorts } from "../../support/ports.ts";
import { run } from "../../support/run.ts";
import { until } from "../../support/wait.ts";
import { EtcdCluster } from "../support/etcd.ts";
import { Background } from "../support/programs.ts";
import { formatKey, KEY_PREFIX, VALUE, writeLines } from "./small_keys.ts";
import { type Costs, measureCost } from "./tool_costs.ts";

const PAGE_SIZE = 1000;
const START_MS_MAX = 10 * 60_000;

export async function measureEtcd(count: number, dir: string): Promise<Costs> {
  const flags = ["--max-txn-ops", `${PAGE_SIZE}`, "--quota-backend-bytes", `${2 ** 33}`];
  const start = () => EtcdCluster.start(1, flags, () => `${dir}/etcd`);
  const range = { key: btoa(KEY_PREFIX), range_end: btoa("\xff") };
  const post = async ({ clients: [url] }: EtcdCluster, path: string, body: unknown) => {
    const response = await fetch(`${url}/v3/${path}`, {
      method: "POST",
      body: JSON.stringify(body),
    });
    if (response.ok) return response;
    throw new Error(`etcd rejects ${path}: ${await response.text()}`);
  };
  const costs: Costs = {};
  {
    await using etcd = await start();
    const measure = (work: () => Promise<unknown>) => measureCost([...etcd.pids.values()], work);
    const save = async (path: string, body: unknown) =>
      Deno.writeFile(`${dir}/etcd.json`, (await post(etcd, path, body)).body!);
    costs.import = await measure(async () => {
      for (let first = 0; first < count; first += PAGE_SIZE) {
        const success = Array.from({ length: Math.min(PAGE_SIZE, count - first) }, (_, i) => ({
          requestPut: { key: btoa(formatKey(first + i)), value: btoa(VALUE) },
        }));
        await (await post(etcd, "kv/txn", { success })).arrayBuffer();
      }
    });
    costs.backup = await measure(() => save("maintenance/snapshot", {}));
    costs.export = await measure(() => save("kv/range", range));
  }
  await using stack = new AsyncDisposableStack();
  let restarted!: EtcdCluster;
  const cost = await measureCost([], async () => restarted = stack.use(await start()));
  costs.restore = { ...cost, cpuMs: cost.cpuMs + cpuMs(restarted.pids.get("e0")!) };
  const counted = await (await post(restarted, "kv/range", { ...range, count_only: true })).json();
  if (Number(counted.count) !== count) throw new Error(`etcd has ${counted.count} keys`);
  return costs;
}

/** Also returns the resident memory of the loaded server. */
export async function measureRedis(
  count: number,
  dir: string,
): Promise<{ readonly costs: Costs; readonly sizeBytes: number }> {
  const [port] = freePorts(1);
  const cli = (...args: string[]) => run("redis-cli", ["-p", `${port}`, ...args]);
  const start = async (keyCount: number, stack: AsyncDisposableStack) => {
    const flags = ["--port", `${port}`, "--bind", "127.0.0.1", "--dir", dir, "--save", ""];
    const { pid } = stack.use(new Background("redis-server", flags));
    const isLoaded = () => cli("DBSIZE").then((out) => Number(out) === keyCount, () => false);
    await until("Redis has its keys", START_MS_MAX, isLoaded);
    return pid;
  };
  await using stack = new AsyncDisposableStack();
  const first = stack.use(new AsyncDisposableStack());
  const pid = await start(0, first);
  const file = `${dir}/commands`;
  writeLines(file, count, (key) => `SET ${key} ${VALUE}\r\n`);
  const pipe = ['redis-cli -p "$0" --pipe < "$1"', `${port}`, file];
  const costs: Costs = { import: await measureCost([pid], () => run("sh", ["-c", ...pipe])) };
  const sizeBytes = residentBytes(pid);
  costs.backup = await measureCost([pid], () => cli("SAVE"));
  const client = first.adopt(new Redis(port, "127.0.0.1"), (client) => client.disconnect());
  costs.export = await measureCost([pid], async () => {
    for await (const keys of client.scanStream({ count: PAGE_SIZE })) {
      if (keys.length > 0) await client.mget(keys);
    }
  });
  await first.disposeAsync();
  let restartedPid = 0;
  const cost = await measureCost([], async () => restartedPid = await start(count, stack));
  costs.restore = { ...cost, cpuMs: cost.cpuMs + cpuMs(restartedPid) };
  return { costs, sizeBytes };
}
