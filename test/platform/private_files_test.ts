// Checks the modes of the files that a node and `kv` create.

import { assertEquals } from "@std/assert";
import process from "node:process";
import { DirectoryStore } from "../../src/cli/repository/directory_store.ts";
import { Replacement } from "../../src/cli/transfer/replacement.ts";
import { writeState } from "../../src/cli/transfer/resume_file.ts";
import { DenoDisk } from "../../src/platform/deno/disk.ts";

const modeOf = (path) => (Deno.statSync(path).mode & 0o777).toString(8);

function testBelow(name, mode, use) {
  Deno.test({ name, ignore: Deno.build.os !== "linux" }, async () => {
    const dir = Deno.makeTempDirSync();
    const umask = process.umask(0o022);
    try {
      Deno.chmodSync(dir, mode);
      await use(dir);
    } finally {
      process.umask(umask);
      Deno.removeSync(dir, { recursive: true });
    }
  });
}

function replace(path) {
  const replacement = new Replacement(path);
  replacement.open().close();
  replacement.commit();
}

/** Creates one of each kind below `dir`. Returns the distinct modes of directories and of files. */
async function createAll(dir) {
  const disk = new DenoDisk(`${dir}/data/n1`);
  disk.mkdir("wal/0");
  await disk.open("wal/0/segment", { create: true }).close();
  await new DirectoryStore(`${dir}/repository`, "last").write("a/object", new Uint8Array(1));
  replace(`${dir}/export`);
  writeState(`${dir}/state`, {});
  return [
    ["data", "data/n1", "data/n1/wal/0", "repository", "repository/a"],
    ["data/n1/wal/0/segment", "repository/a/object", "export", "state"],
  ].map((names) => [...new Set(names.map((name) => modeOf(`${dir}/${name}`)))].join());
}

testBelow("new files and directories are private", 0o755, async (dir) => {
  assertEquals(await createAll(dir), ["700", "600"]);
});

testBelow("below a setgid directory, the group keeps access", 0o2775, async (dir) => {
  assertEquals(await createAll(dir), ["750", "640"]);
});

testBelow("what exists or is replaced keeps its mode", 0o755, async (dir) => {
  Deno.writeTextFileSync(`${dir}/old`, "");
  await new DenoDisk(dir).open("old", { create: true }).close();
  replace(`${dir}/old`);
  assertEquals([modeOf(dir), modeOf(`${dir}/old`)], ["755", "644"]);
});
