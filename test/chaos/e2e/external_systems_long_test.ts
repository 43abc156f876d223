// Tests of the external systems: each fails over when its leader is killed, and leaves no processes
// when the runner is killed. The SQL servers and Deno KV also serve a workload on `--hosts`.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { shardsIn } from "../../../chaos/systems/external/redis_cluster.ts";
import { checkoutFlags } from "../../../scripts/support/lock_file.ts";
import { until } from "../../../scripts/support/wait.ts";
import IMPORT_MAP from "../../../src/import_map.json" with { type: "json" };
import { lacks, type Need } from "../../support/needs.ts";
import { processesWith } from "../chaos_process.ts";
import { writeWorkload } from "../matrix/workloads.ts";
import { lacksHosts, SshHosts } from "../ssh_hosts.ts";

const ROOT = new URL("../../../", import.meta.url);
const SYSTEMS: Readonly<Record<string, Need>> = {
  "redis-sentinel": "redis-server",
  "redis-cluster": "redis-server",
  "postgres": "postgres",
  "etcd": "etcd",
};

/**
 * Returns a runner script that writes, kills the leader, writes again, pauses a node and then
 * idles.
 */
function benchOf(name: string, dir: string): string {
  const module = (path: string) => JSON.stringify(new URL(path, ROOT).href);
  return `
    import { createSystem } from ${module("chaos/systems/mod.ts")};
    import { until } from ${module("scripts/support/wait.ts")};
    const dir = ${JSON.stringify(dir)};
    const system = await createSystem({ name: "${name}", nodes: 3, dir, seed: 1 });
    await system.start();
    // Some key of each shard, where there are any.
    const put = async (node, value) => {
      for (const key of ["a", "b", "c", "d"]) {
        const response = await fetch("http://" + node.http + "/key/" + key, { method: "PUT", body: value });
        await response.body.cancel();
        if (!response.ok) return false;
      }
      return true;
    };
    await until("writes are taken", 20_000, () => put(system.nodes[1], "1"));
    await until("a leader is known", 20_000, async () => await system.leader() !== undefined);
    const leader = await system.leader();
    const other = system.nodes.find((node) => node !== leader);
    await system.kill(leader);
    await until("another node takes writes", 30_000, () => put(other, "2"));
    await system.pause(other);
    console.log("paused");
    await new Promise(() => setInterval(() => {}, 1000));
  `;
}

for (const [name, need] of Object.entries(SYSTEMS)) {
  Deno.test({
    name: `${name} fails over, and a killed runner leaves no process`,
    ignore: lacks(need),
    async fn() {
      const dir = Deno.makeTempDirSync({ prefix: "pontoon-chaos-" });
      Deno.writeTextFileSync(`${dir}/bench.ts`, benchOf(name, dir));
      const bench = new Deno.Command(Deno.execPath(), {
        args: ["run", "--quiet", "--allow-all", ...checkoutFlags(), `${dir}/bench.ts`],
        stdout: "piped",
      }).spawn();
      try {
        const reader = bench.stdout.getReader();
        const { value } = await reader.read();
        await reader.cancel();
        assertEquals(new TextDecoder().decode(value).trim(), "paused");
      } finally {
        bench.kill("SIGKILL");
        await bench.status;
        await until("all processes have exited", 20_000, () => processesWith(dir).length === 0);
        Deno.removeSync(dir, { recursive: true });
      }
    },
  });
}

/** Returns a workload that adds rows through `library`, and requires every acknowledged row. */
const buildSqlWorkload = (library, openClient) => `
import library from "${IMPORT_MAP.imports[library]}";
export default {
  kinds: ["add"],
  reads: ["list"],
  ${openClient},
  closeClient: (client) => client.end(),
  setup: () => [{ f: "create", sql: "CREATE TABLE IF NOT EXISTS t (id int)" }],
  *generate() { for (let id = 1;; id++) yield { f: "add", id, sql: "INSERT INTO t SELECT " + id }; },
  finalReads: () => [{ f: "list", sql: "SELECT id FROM t" }],
  async perform({ f, sql }, { client }) {
    const result = await client.query(sql);
    if (f === "list") return (result.rows ?? result[0]).map(({ id }) => id);
  },
  check(history) {
    const done = history.filter(({ type }) => type === "ok");
    const isLost = ({ f, input }) => f === "add" && !done.at(-1).output.includes(input.id);
    return done.filter(isLost).map(({ input }) => "lost " + input.id);
  },
};`;

const OPEN_PRIMARY = `async openClient({ members }) {
  for (const { host, port } of members) {
    const login = { user: "chaos", database: "postgres", connectionTimeoutMillis: 1000 };
    const client = new library.Client({ host, port, ...login });
    const role = await client.connect()
      .then(() => client.query("SELECT pg_is_in_recovery() AS standby")).catch(() => null);
    if (role?.rows[0].standby === false) return client;
    client.end();
  }
  throw new Error("no primary");
}`;
const OPEN_MARIADB =
  `openClient: ({ host, port }) => library.createConnection({ host, port, database: "chaos" })`;

const ON_HOSTS = [
  {
    flags: "postgres-sync --hosts a,b,c --nemesis partition-leader+kill-leader",
    programs: ["postgres"],
    workload: buildSqlWorkload("pg", OPEN_PRIMARY),
    leadersMin: 2,
  },
  {
    flags: "mariadb --hosts guest@a --nemesis kill-all",
    programs: ["mariadbd"],
    workload: buildSqlWorkload("mysql2/promise", OPEN_MARIADB),
  },
  { flags: "deno-kv --hosts a --nemesis kill-all", programs: [] },
];

/**
 * Caches the clients, because the runner's machine reaches no registry. A workload resolves them
 * without the checkout's lock file, and so needs metadata that an import here would skip.
 */
async function cacheClients() {
  const clients = ["pg", "mysql2/promise", "ioredis"].map((name) => IMPORT_MAP.imports[name]);
  const args = ["cache", "--no-config", "--no-lock", ...clients];
  const { success, stderr } = await new Deno.Command(Deno.execPath(), { args }).output();
  assert(success, new TextDecoder().decode(stderr));
}

for (const { flags, programs, workload, leadersMin = 0 } of ON_HOSTS) {
  Deno.test(`a workload holds on ${flags}`, { ignore: lacksHosts(...programs) }, async () => {
    await cacheClients();
    await using net = await SshHosts.start();
    if (workload === undefined) writeWorkload("correct", net.work);
    else Deno.writeTextFileSync(`${net.work}/mine.js`, workload);
    const chaos = net.chaos(
      ...`--system ${flags} --workload ./mine.js --concurrency 3 --rate 30 --seed 1`.split(" "),
      ..."--schedule sequential --time-limit 3s --recovery-time 30s".split(" "),
    );
    assertEquals(await chaos.code, 0, chaos.output);
    const { elections } = JSON.parse(chaos.read("results.json"));
    assert(new Set(elections.map(({ leader }) => leader)).size >= leadersMin, chaos.output);
    assertEquals(await net.listLeftovers(), []);
  });
}

Deno.test("a host without PostgreSQL is named", { ignore: lacksHosts("postgres") }, async () => {
  await using net = await SshHosts.start();
  await net.hosts.b.shell("mount -t tmpfs none /usr/lib/postgresql");
  const chaos = net.chaos(..."--system postgres --hosts a,b --nemesis none".split(" "));
  assertEquals(await chaos.code, 2, chaos.output);
  assertMatch(chaos.output, /Cannot use the host b: .*needs the PostgreSQL server/);
});

Deno.test("shardsIn() names each shard by its first slot and reports no leader for a failed master", () => {
  const text = [
    "a1 10.0.0.1:1@2 myself,master - 0 0 5 connected 5461-10922",
    "b1 10.0.0.2:1@2,host master,fail - 0 0 1 disconnected 0-5460",
    "c1 10.0.0.3:1@2 master - 0 0 3 connected",
    "d1 10.0.0.3:9@2 slave a1 0 0 5 connected",
    "",
  ].join("\n");
  assertEquals(shardsIn(text, (address) => `at ${address}`), [
    { partition: "slot 0", term: 1, leader: undefined },
    { partition: "slot 5461", term: 5, leader: "at 10.0.0.1:1" },
  ]);
});
