// Tests of power cuts for unmodified programs. They need root and the right to mount loop devices.

import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { findPowerObstacle, LoopDisks } from "../../../chaos/disks/loop_disks.ts";
import { shutDown } from "../../../chaos/disks/shutdown.ts";
import { commandNemesis } from "../../../chaos/nemeses/custom_command.ts";
import { shellQuote } from "../../../chaos/options.ts";
import { lacks } from "../../support/needs.ts";
import { ChaosProcess, processesWith, until } from "../chaos_process.ts";
import { runEnough } from "../run_enough.ts";

const LACKS = lacks("mkfs.ext4") || cannotCutPower();
const GONE_TIMEOUT_MS = 20_000;

function cannotCutPower(): boolean {
  const obstacle = findPowerObstacle();
  if (obstacle !== undefined) console.log(`skipped: ${obstacle}`);
  return obstacle !== undefined;
}

/** Lists the images under `folder` that are attached to a loop device. */
function listAttached(folder: string): string[] {
  return readdirSync("/sys/block").flatMap((device) => {
    try {
      return readFileSync(`/sys/block/${device}/loop/backing_file`, "utf8");
    } catch {
      return [];
    }
  }).filter((image) => image.includes(folder));
}

/** Runs `body` with the disks of two nodes, and checks that they are gone afterwards. */
async function withDisks(body: (disks: LoopDisks, dataDirs: string[]) => Promise<void>) {
  const dir = Deno.realPathSync(Deno.makeTempDirSync({ prefix: "pontoon-chaos-" }));
  const dataDirs = [`${dir}/n1`, `${dir}/n2`];
  const disks = await LoopDisks.create(dataDirs);
  try {
    assertEquals(listAttached(dir).length, 2);
    assert(!Deno.readTextFileSync("/proc/mounts").includes(dir), "a mount is not private");
    await body(disks, dataDirs);
  } finally {
    await disks.close();
  }
  await until("no loop device is left", GONE_TIMEOUT_MS, () => listAttached(dir).length === 0);
  const kept = readdirSync(dir, { recursive: true }).map(String).sort();
  Deno.removeSync(dir, { recursive: true });
  return kept;
}

Deno.test({
  name: "a power cut keeps exactly what was synced, and spares other nodes",
  ignore: LACKS,
  async fn() {
    const kept = await withDisks(async (disks, dataDirs) => {
      const [cut, spared] = dataDirs.map((dataDir) => disks.get(dataDir));
      for (const { folder } of [cut, spared]) {
        using log = Deno.createSync(`${folder}/log`);
        log.writeSync(new TextEncoder().encode("synced"));
        log.syncSync();
        log.writeSync(new TextEncoder().encode(", unsynced"));
        Deno.writeTextFileSync(`${folder}/new`, "unsynced");
      }
      const loss = await cut.cutPower(() => 0);
      assertEquals(loss, {
        writes: 1,
        bytes: 10,
        directoryEntries: 1,
        tornWrites: 0,
        wasWritten: true,
      });
      assertEquals(Deno.readTextFileSync(`${cut.folder}/log`), "synced");
      assert(!existsSync(`${cut.folder}/new`));
      assertEquals(Deno.readTextFileSync(`${spared.folder}/log`), "synced, unsynced");
    });
    assertEquals(kept, ["n1", "n1/log", "n2", "n2/log", "n2/new"]);
  },
});

Deno.test({
  name: "a disk keeps its directory's owner and its deletions, and knows if it was never written",
  ignore: LACKS,
  async fn() {
    const kept = await withDisks(async (disks, [dataDir]) => {
      const disk = disks.get(dataDir);
      Deno.writeTextFileSync(`${dataDir}/marker`, "first start");
      Deno.writeTextFileSync(`${dataDir}/configuration`, "x");
      Deno.chownSync(dataDir, 65534, 65534);
      disk.provision();
      Deno.removeSync(`${disk.folder}/marker`);
      await disk.sync();
      assertEquals((await disk.cutPower(() => 0)).wasWritten, false);
      disk.provision();
      assertEquals(readdirSync(disk.folder), ["configuration"]);
      assertEquals(Deno.statSync(disk.folder).uid, 65534);
    });
    assertEquals(kept, ["n1", "n1/configuration", "n2"]);
  },
});

Deno.test({
  name: "a user's fault sees the files on a disk whose power can be cut",
  ignore: LACKS,
  async fn() {
    await withDisks(async (disks, [dataDir]) => {
      Deno.writeTextFileSync(`${disks.get(dataDir).folder}/log`, "");
      const node = { name: "n1", dataDir };
      const machines = { exposeFiles: (command) => disks.wrap(command) };
      const system = { nodes: [node], machines, leader: () => node };
      const fault = await commandNemesis("look: ls {data} / true").inject({
        system,
        random: () => 0,
      });
      assertEquals(await fault.verify(), { bit: true, detail: "log" });
    });
  },
});

Deno.test({
  name: "a disk is shut down only under the name of its own image, and can be filled",
  ignore: LACKS,
  async fn() {
    await withDisks((disks, [first, second]) => {
      const { folder } = disks.get(first);
      const write = () => Deno.writeFileSync(`${folder}/data`, new Uint8Array(100_000));
      assertThrows(() => shutDown(folder, `${second}.img`), Error, "is not on the image");
      disks.fill(first);
      assertEquals([disks.isFull(first), disks.isFull(second)], [true, false]);
      assertThrows(write, Error, "No space left");
      disks.empty(first);
      write();
      return Promise.resolve();
    });
  },
});

for (const [setting, expected] of [["1", true], ["2", false]] as const) {
  Deno.test({
    name: `MariaDB ${
      expected ? "keeps" : "loses"
    } writes in a power cut with log flushing ${setting}`,
    ignore: LACKS || lacks("mariadbd"),
    async fn() {
      const { valid, reason } = await runEnough({
        ...{ system: "mariadb", settings: { innodb_flush_log_at_trx_commit: setting }, nodes: 1 },
        ...{ workload: "durability", concurrency: 5, keys: 5, rate: 100, clients: "mixed" },
        ...{ nemeses: ["power-cut-all"], quietMs: [1200, 1600], faultMs: [0, 0], net: "proxy" },
        ...{ expect: [], timeLimitMs: 3000, recoveryMs: 30_000, seed: 1 },
      }, !expected);
      assertEquals(valid, expected, reason);
      if (!expected) assertMatch(reason, /^(Lost write|Stale read).*a power cut of n1/);
    },
  });
}

Deno.test({
  name: "a power cut of a bare majority exposes Raft followers that acknowledge before they sync",
  ignore: LACKS,
  async fn() {
    const store = fileURLToPath(new URL("../planted/raft.ts", import.meta.url));
    const program = [Deno.execPath(), "run", "-A", store].map(shellQuote).join(" ");
    const { valid, reason } = await runEnough({
      system: `cmd:${program} {port} {name} {named-peers} {data} unsynced-append`,
      ...{ nodes: 3, workload: "durability", concurrency: 9, keys: 5, rate: 100, clients: "mixed" },
      ...{ nemeses: ["power-cut-failover"], schedule: "sequential", quietMs: [500, 900] },
      ...{ net: "proxy", expect: [], timeLimitMs: 6000, recoveryMs: 30_000, seed: 1 },
    }, true);
    assertEquals(valid, false, reason);
    assertMatch(reason, /^(Lost write|Stale read).*a power cut of/);
  },
});

Deno.test({
  name: "a killed runner leaves no loop device, even with a paused node on it",
  ignore: LACKS || lacks("mariadbd"),
  async fn() {
    const tool = new ChaosProcess([
      ...["--system", "mariadb", "--nemesis", "pause-all+power-cut", "--schedule", "sequential"],
      ...["--fault-duration", "60s", "--rate", "20"],
    ]);
    try {
      await tool.prints("active faults: pause-all");
      assertEquals(listAttached(tool.dir).length, 1);
      Deno.kill(tool.runner(), "SIGKILL");
      await until(
        "no process or loop device is left",
        GONE_TIMEOUT_MS,
        () => processesWith(tool.dir).length + listAttached(tool.dir).length === 0,
      );
    } finally {
      await tool.dispose();
    }
  },
});
