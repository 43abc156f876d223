// Tests that `kv backup` and `kv export` never fail silently or destroy an earlier file: gaps in the
// recorded changes, a cluster that is lost during `--follow`, syncs and replacements.

import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { until } from "../../../scripts/support/wait.ts";
import { BlockType } from "../../../src/backup/mod.ts";
import { BackupWriter, readBlocks, scanBackup } from "../../../src/cli/backup/file.ts";
import { run } from "../terminal.ts";
import { Folder, LoopbackCluster, seen } from "./loopback_cluster.ts";

const GONE = { ok: false, code: "history-gone", outcome: "none", detail: "no longer kept" };
const kv = (cluster, ...args) => run([...args, "-e", cluster.url]);
const waitFor = (what, holds) => until(what, 60_000, holds);
const blocksOf = (file, type) => [...readBlocks(file)].filter(({ block }) => block.type === type);

async function good(cluster, ...args) {
  const end = await kv(cluster, ...args);
  assertEquals(end.code, 0, `${args.join(" ")}: ${end.err}`);
  return end;
}

/** Runs `kv backup --follow`, and `work` once it records changes. `work` can press Ctrl-C. */
async function follow(cluster, file, work) {
  let interrupt, working;
  const end = await run(["backup", file, "--follow", "-e", cluster.url], {
    onStart: (send) => interrupt = () => send("SIGINT"),
    onNote: (text) => {
      if (!text.includes("recording changes")) return;
      working = work(interrupt);
      working.catch(interrupt);
    },
  });
  await working;
  return end;
}

/** Sets the key `a`, and waits until a cut after that is recorded. */
async function record(cluster, file, value) {
  await good(cluster, "put", "a", value);
  const writtenMs = Date.now();
  await good(cluster, "put", "marker", value);
  await waitFor(
    "a cut",
    () =>
      blocksOf(file, BlockType.Cut).some(({ block }) =>
        JSON.parse(new TextDecoder().decode(block.payload)).wallMs > writtenMs
      ),
  );
}

async function restoredValue(file, ...flags) {
  await using target = new LoopbackCluster("target");
  await good(target, "restore", file, ...flags);
  return seen(target).get("a").value;
}

Deno.test("after a gap the partition is copied again, and both sides of it are restorable", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  const file = folder.file("a.kvb");
  const { code, out, err } = await follow(source, file, async (interrupt) => {
    await record(source, file, "before");
    source.node.nextEventsFailure = GONE;
    await waitFor("the new copy", () => blocksOf(file, BlockType.End).length === 3);
    await record(source, file, "after");
    interrupt();
  });
  assertEquals(code, 0, err);
  assertMatch(out, /restorable: \S+ to \S+, and \S+ to \S+/);
  const { restorable } = JSON.parse((await good(source, "verify", file, "-o", "json")).out);
  const at = (ms) => ["--at", new Date(ms).toISOString()];
  assertEquals(await restoredValue(file, ...at(restorable[0].toMs)), "before");
  assertEquals(await restoredValue(file, ...at(restorable[1].toMs)), "after");
  assertEquals(await restoredValue(file), "after");
  const inGap = await kv(source, "verify", file, ...at(restorable[0].toMs + 1));
  assertMatch(inGap.err, /the backup covers \S+ to \S+, and/);

  // A crash during the new copy loses nothing that was recorded before the gap.
  Deno.truncateSync(file, blocksOf(file, BlockType.Begin).at(-1).endBytes);
  assertEquals(await restoredValue(file, "--unfinished"), "before");
  await good(source, "backup", file, "--resume");
  assertEquals(await restoredValue(file), "after");
});

Deno.test("a backup fails if the changes of a partition can never be recorded", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await good(source, "put", "a", "copied");
  source.cut = (path) => void (path.includes("/changes") && (source.node.nextEventsFailure = GONE));
  const file = folder.file("a.kvb");
  const { code, err } = await kv(source, "backup", file);
  assertEquals(code, 5);
  assertMatch(err, /keeps changing faster.*--no-changes/);
  assertEquals(await restoredValue(file, "--unfinished"), "copied");

  // Earlier releases gave such a file a trailer.
  {
    using writer = BackupWriter.resume(file, () => {});
    writer.finish(Date.now());
  }
  const verified = await kv(source, "verify", file);
  assertEquals(verified.code, 1);
  assertMatch(verified.err, /lacks the last changes of partition/);
  assertEquals(await restoredValue(file), "copied");
});

Deno.test("--follow ends with an error as soon as it may no longer read the changes", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  const file = folder.file("a.kvb");
  const { code, err } = await follow(source, file, async () => {
    await record(source, file, "1");
    source.cut = () => "refuse";
  });
  assertEquals(code, 1);
  assertMatch(err, /403.*\n.*incomplete.*\nWith --unfinished, .* covers \S+ to/);
});

Deno.test("Ctrl-C is no success if the last changes cannot be recorded", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  const file = folder.file("a.kvb");
  const { code, err } = await follow(source, file, async (interrupt) => {
    await record(source, file, "1");
    source.cut = (path) => path.includes("/changes") ? 0 : undefined;
    interrupt();
  });
  assertEquals(code, 5);
  assertMatch(err, /Cannot record the last changes/);
  assertEquals(await restoredValue(file, "--unfinished"), "1");
});

Deno.test("cuts are recorded although no poll of a partition is ever empty", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  const file = folder.file("a.kvb");
  const put = { kind: "put", key: "hot", value: Uint8Array.of(49), contentType: "text/plain" };
  source.cut = (path) => void (path.includes("/changes") && source.node.applyAt("hot", put));
  const { code, err } = await follow(source, file, async (interrupt) => {
    await record(source, file, "1");
    interrupt();
  });
  assertEquals(code, 0, err);
});

Deno.test("--follow syncs the cuts that it records", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  const file = folder.file("a.kvb");
  const { prototype } = Deno.FsFile;
  const { syncSync } = prototype;
  let syncedBytes = 0;
  prototype.syncSync = function () {
    syncSync.call(this);
    if (this.statSync().isFile) syncedBytes = this.statSync().size;
  };
  try {
    await follow(source, file, async (interrupt) => {
      await record(source, file, "1");
      const { endBytes } = scanBackup(file);
      await waitFor("a sync", () => syncedBytes >= endBytes);
      interrupt();
    });
  } finally {
    prototype.syncSync = syncSync;
  }
});

Deno.test("a backup passes through pipes, and a truncated one restores nothing", async () => {
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  await good(source, "put", "a", "piped");
  const { outBytes } = await good(source, "backup", "-", "-o", "json");
  const restore = (stdin) => run(["restore", "-", "-e", target.url], { stdin });
  assertEquals([(await restore(outBytes.slice(0, -1))).code, seen(target).size], [1, 0]);
  assertEquals((await run(["verify", "-"], { stdin: outBytes })).code, 0);
  assertEquals([(await restore(outBytes)).code, seen(target)], [0, seen(source)]);
  assertEquals((await run(["backup", "-", "-e", source.url], { terminal: true })).code, 2);
  const closed = { isTerminal: false, isClosed: true, write() {} };
  assertThrows(
    () => BackupWriter.stream(closed).begin({ clusterId: "c", version: "1" }, []),
    Error,
    "pipe is closed",
  );
});

for (const [command, ...flags] of [["backup", "--force"], ["export"]]) {
  Deno.test(`a failed ${command} keeps the previous file, and a complete one replaces it`, async () => {
    using folder = new Folder();
    await using source = new LoopbackCluster("source");
    const [file, link] = [folder.file("old"), folder.file("link")];
    await good(source, "put", "a", "first");
    await good(source, command, file);
    Deno.chmodSync(file, 0o600);
    Deno.symlinkSync(file, link);
    const previous = Deno.readFileSync(file);
    await good(source, "put", "a", "second");
    source.cut = (path) => /\/copy|snapshot=/.test(path) ? "refuse" : undefined;
    assertEquals((await kv(source, command, link, ...flags)).code, 1);
    assertEquals(Deno.readFileSync(file), previous);
    source.cut = () => undefined;
    await good(source, command, link, ...command === "backup" ? ["--resume"] : []);
    assert(Deno.readTextFileSync(file).includes("second"));
    assertEquals(Deno.statSync(file).mode & 0o777, 0o600);
    assertEquals([...Deno.readDirSync(folder.path)].map(({ name }) => name).sort(), [
      "link",
      "old",
    ]);
  });
}
