// Tests of torn writes and of damage to files of an unknown format.

import { assert, assertEquals } from "@std/assert";
import { readdirSync } from "node:fs";
import { keepPreparedFiles } from "../../chaos/disks/prepared_files.ts";
import { readTails, tearWrites } from "../../chaos/disks/torn_writes.ts";
import { damageFolder, damageUnknownFiles } from "../../chaos/nemeses/unknown_files.ts";
import { seededRandom } from "../../chaos/base/random.ts";
import type { NodeExit, System, SystemNode } from "../../chaos/types.ts";
import { largeTest } from "../support/scale.ts";

const SEEDS = Array.from({ length: 20 }, (_, i) => i + 1);

/** Returns `length` bytes of data, followed by `spare` preallocated bytes. */
function logOf(length: number, spare = 0): Uint8Array {
  return Uint8Array.from({ length: length + spare }, (_, i) => i < length ? 1 + i % 251 : 0);
}

function makeFolder() {
  const folder = Deno.makeTempDirSync({ prefix: "pontoon-chaos-" });
  const path = `${folder}/log`;
  return { folder, path, [Symbol.dispose]: () => Deno.removeSync(folder, { recursive: true }) };
}

/** Returns the file after a power cut that took it from `seen` back to `durable`. */
function cutPower(seen: Uint8Array, durable: Uint8Array, seed: number) {
  using disk = makeFolder();
  Deno.writeFileSync(disk.path, seen);
  const tails = readTails(disk.folder);
  Deno.writeFileSync(disk.path, durable);
  const { tornWrites } = tearWrites(tails, seededRandom(seed));
  return { tornWrites, bytes: Deno.readFileSync(disk.path) };
}

largeTest("a torn append keeps all synced data and some whole sectors of the rest", () => {
  for (const size of [0, 8192]) {
    const log = (length: number) => logOf(length, Math.max(0, size - length));
    const ends = SEEDS.map((seed) => {
      const { tornWrites, bytes } = cutPower(log(2000), log(700), seed);
      const end = bytes.findLastIndex(Boolean) + 1;
      assertEquals([bytes, tornWrites], [log(end), end > 700 ? 1 : 0], `seed ${seed}`);
      return end;
    });
    assertEquals([...new Set(ends)].sort((a, b) => a - b), [700, 1024, 1536]);
  }
});

Deno.test("neither an overwrite nor a write within one sector is torn", () => {
  for (
    const [seen, durable] of [[logOf(2000).fill(7, 100), logOf(2000)], [logOf(900), logOf(700)]]
  ) {
    for (const seed of SEEDS) assertEquals(cutPower(seen, durable, seed).bytes, durable);
  }
});

largeTest("damage hits a file's data, not its preallocated space", () => {
  const whole = logOf(1000, 100_000);
  for (const way of ["flip", "truncate", "torn"] as const) {
    for (const seed of SEEDS) {
      using disk = makeFolder();
      Deno.writeFileSync(disk.path, whole);
      assert(damageFolder(disk.folder, way, seededRandom(seed))?.includes("log"));
      const bytes = Deno.readFileSync(disk.path);
      assert(whole.subarray(0, 1000).some((byte, i) => byte !== bytes[i]), `${way}, seed ${seed}`);
      assert(!bytes.subarray(1000).some(Boolean));
    }
  }
});

Deno.test("only one minority loses its files, and gets them back if it refuses to run", async () => {
  using disk = makeFolder();
  // A node without its log answers no request.
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    () => Response.json({}, { status: 503 }),
  );
  const nodes = ["n1", "n2", "n3"].map((name) => {
    const dataDir = `${disk.folder}/${name}`;
    Deno.mkdirSync(dataDir);
    Deno.writeFileSync(`${dataDir}/log`, logOf(100));
    return { name, dataDir, http: `127.0.0.1:${server.addr.port}` } as SystemNode;
  });
  const listEmpty = () => nodes.filter(({ dataDir }) => readdirSync(dataDir).length === 0);
  const ends: NodeExit[] = [];
  const restart = (node: SystemNode) => {
    if (listEmpty().includes(node)) ends.push({ node: node.name } as NodeExit);
  };
  const system = { nodes, ends, kill() {}, restart } as unknown as System;
  const arena = { system, random: seededRandom(1), stopped: () => false };
  const victims = new Set<SystemNode>();
  for (let round = 0; round < 3; round++) {
    const fault = await damageUnknownFiles(arena, "lost-disk");
    for (const node of listEmpty()) victims.add(node);
    assertEquals(await fault.verify(), { bit: true, detail: "1 of 1 refused to run" });
    await fault.heal();
    for (const { dataDir } of nodes) assertEquals(Deno.readFileSync(`${dataDir}/log`), logOf(100));
  }
  assertEquals(victims.size, 1);
});

Deno.test("a node that loses its disk keeps the files of its installation", async () => {
  using disk = makeFolder();
  const dataDir = `${disk.folder}/n1`;
  Deno.mkdirSync(dataDir);
  Deno.writeTextFileSync(`${dataDir}/configuration`, "x");
  keepPreparedFiles(dataDir);
  Deno.writeFileSync(`${dataDir}/log`, logOf(100));
  keepPreparedFiles(dataDir);
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    () => Response.json({}),
  );
  const nodes = [{ name: "n1", dataDir, http: `127.0.0.1:${server.addr.port}` }];
  const system = { nodes, ends: [], kill() {}, restart() {} } as unknown as System;
  await damageUnknownFiles({ system, random: seededRandom(1), stopped: () => false }, "lost-disk");
  assertEquals(readdirSync(dataDir), ["configuration"]);
});
