// Tests `kv backup`, `kv verify` and `kv restore` against fake nodes on loopback: fidelity,
// interruptions, corruption and point-in-time restore.

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { createHash } from "node:crypto";
import { until } from "../../../scripts/support/wait.ts";
import { BlockType, type Content, decodeCut } from "../../../src/backup/mod.ts";
import { CHANGES_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { readBlocks, scanBackup } from "../../../src/cli/backup/file.ts";
import {
  CollectionEditBuilder,
  type TxnCompare,
  type TxnOperation,
} from "../../../src/store/mod.ts";
import type { Io } from "../../../src/cli/io.ts";
import { PARTITION } from "../../http/fake_node.ts";
import { run as runCommand } from "../terminal.ts";
import { Folder, LoopbackCluster, seen, writeTransientKeys } from "./loopback_cluster.ts";
import { randomFrom } from "./support.ts";
import { scanStore } from "../../store/scan.ts";

const TTL_MS = 3_600_000;

/** Runs a command against a cluster and parses its JSON output. */
async function kv(cluster: LoopbackCluster, ...args: string[]) {
  // The time of a fake node stands still.
  if (args[0] === "restore") args.push("--expiry", "restore-point");
  const { code, out, err } = await runCommand([...args, "-o", "json", "-e", cluster.url]);
  return {
    code,
    err,
    json: out.startsWith("{") ? JSON.parse(out.trim().split("\n").at(-1)!) : undefined,
  };
}

async function good(cluster: LoopbackCluster, ...args: string[]) {
  const end = await kv(cluster, ...args);
  assertEquals(end.code, 0, `${args.join(" ")}: ${end.err}`);
  return end;
}

async function put(
  cluster: LoopbackCluster,
  key: string,
  value: string | Uint8Array<ArrayBuffer>,
  { contentType = "text/plain; charset=utf-8", ttlMs }: { contentType?: string; ttlMs?: number } =
    {},
): Promise<void> {
  const ttl = ttlMs === undefined ? "" : `?ttl=${ttlMs / 1000}`;
  const response = await fetch(`http://${cluster.url}/key/${encodeURIComponent(key)}${ttl}`, {
    method: "PUT",
    body: value,
    headers: { "content-type": contentType },
  });
  assertEquals(Math.floor(response.status / 100), 2, await response.text());
}

async function remove(cluster: LoopbackCluster, key: string): Promise<void> {
  const response = await fetch(`http://${cluster.url}/key/${key}`, { method: "DELETE" });
  assertEquals(response.status, 200, await response.text());
}

/** Writes `count` keys of 1.5 kB across both partitions, plus some unusual keys and values. */
async function fill(cluster: LoopbackCluster, count: number): Promise<void> {
  const value = "x".repeat(1500);
  for (let i = 0; i < count; i += 100) {
    const operations = Array.from({ length: 100 }, (_, j) => ({
      op: "put",
      key: `${(i + j) % 3 === 0 ? "far" : "near"}${i + j}`,
      value: `${value}${i + j}`,
      ...(j % 10 === 0 ? { ttl: TTL_MS / 1000 } : {}),
    }));
    const response = await fetch(`http://${cluster.url}/batch`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ operations }),
    });
    await response.body?.cancel();
    assertEquals(response.status, 200);
  }
  await put(cluster, "bytes", Uint8Array.of(0, 255, 10, 13, 0x80), { contentType: "image/x-odd" });
  await put(cluster, "json", ' {"n": 1.0, "n": 12345678901234567890} ', {
    contentType: "application/json",
  });
  await put(cluster, "empty", "");
  const large = Uint8Array.from({ length: 300_000 }, (_, i) => (i * i * 31) >> 3 & 0xff);
  await put(cluster, "large", large, { contentType: "application/octet-stream" });
  await put(cluster, "🛶 {t}/é%2F", "ünïcödé \u0000", { ttlMs: TTL_MS });
}

Deno.test("a restore preserves bytes, content types and TTLs", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  await fill(source, 600);
  const file = folder.file("a.kvb");
  const { json } = await good(source, "backup", file);
  assertEquals(json.partitions.length, 2);
  const hash = createHash("sha256");
  for (const { block, endBytes } of readBlocks(file)) {
    if (block.type !== BlockType.Trailer) continue;
    const before = endBytes - 26 - block.payload.length;
    hash.update(Deno.readFileSync(file).subarray(0, before));
  }
  assertEquals(json.sha256, hash.digest("hex"));
  const restored = await good(target, "restore", file);
  assertEquals(restored.json.checked, true);
  assertEquals(restored.json.content, json.content);
  assertEquals(seen(target), seen(source));
  assertEquals((await kv(target, "verify", file, "--cluster")).code, 0);
  await put(target, "bytes", "changed");
  const differs = await kv(target, "verify", file, "--cluster");
  assertEquals(differs.code, 1);
  assertStringIncludes(differs.err, "differs from the backup in keys without a TTL");
});

Deno.test("restore needs --merge for a non-empty target, and backup needs --force for an existing file", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  await put(source, "a", "1");
  await put(target, "a", "old");
  await put(target, "b", "stays");
  const file = folder.file("a.kvb");
  await good(source, "backup", file);
  const rejected = await kv(target, "restore", file);
  assertEquals([rejected.code, seen(target).size], [4, 2]);
  assertStringIncludes(rejected.err, "holds 2 keys; use --merge");
  await good(target, "restore", file, "--merge");
  await good(target, "restore", file, "--merge");
  const values = [...seen(target).values()].map((one) => (one as { value: string }).value);
  assertEquals(values, ["1", "stays"]);
  const again = await kv(source, "backup", file);
  assertEquals(again.code, 4);
  assertStringIncludes(again.err, "exists");
  await good(source, "backup", file, "--force");
  assertEquals((await kv(source, "backup", folder.file("none"), "--resume")).code, 1);
  assertEquals(
    (await kv(source, "backup", file, "--resume")).code,
    4,
    "the backup is already complete",
  );
});

Deno.test("a broken dump stream resumes after the last key received", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await fill(source, 600);
  let cuts = 3;
  source.cut = (path) => path.includes("/copy") && cuts-- > 0 ? 450_000 : undefined;
  const file = folder.file("a.kvb");
  const { err } = await good(source, "backup", file);
  assertStringIncludes(err, "retrying");
  assert(source.asked.some((path) => path.includes("after64=")), "the dump was resumed");
  const { state } = scanBackup(file);
  assertEquals([...state.partitions.values()].map(({ run }) => run), [1, 1]);
});

Deno.test("a dump that its node has lost restarts, and the partial run is ignored", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  await fill(source, 600);
  let cuts = 1;
  source.cut = (path) => {
    if (!path.includes(`${PARTITION}/copy`) || cuts-- <= 0) return undefined;
    // Restart the node during the client's backoff.
    setTimeout(() => source.restart(), 50);
    return 150_000;
  };
  const file = folder.file("a.kvb");
  await good(source, "backup", file, "--parallel", "1");
  assertEquals(scanBackup(file).state.partitions.get(PARTITION)?.run, 2);
  await good(target, "restore", file);
  assertEquals(seen(target), seen(source));
});

Deno.test("a file truncated at any offset is rejected until --resume completes it", async () => {
  const random = randomFrom("cut-off files");
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  await fill(source, 300);
  const file = folder.file("a.kvb");
  await good(source, "backup", file);
  const whole = Deno.readFileSync(file);
  const trailerBytes = [...readBlocks(file)].at(-2)!.endBytes;
  const cuts = Array.from({ length: 8 }, () => Math.floor(random() * whole.length));
  for (const length of [0, 30, trailerBytes, whole.length - 1, ...cuts]) {
    Deno.writeFileSync(file, whole.subarray(0, length));
    // A crash can leave zeros where data had not been written yet.
    if (length % 2 === 1) Deno.writeFileSync(file, new Uint8Array(500), { append: true });
    assertEquals((await kv(source, "verify", file)).code, 1, `cut at ${length}`);
    assertEquals((await kv(target, "restore", file)).code, 1, `cut at ${length}`);
    assertEquals(seen(target).size, 0, "nothing is restored from an incomplete file");
    if (length % 3 === 0) source.restart();
    await good(source, "backup", file, "--resume");
    const { json } = await good(source, "verify", file, "--cluster");
    assertEquals(json.finished, true, `cut at ${length}`);
  }
  Deno.writeFileSync(file, whole.subarray(0, trailerBytes));
  await good(target, "restore", file, "--unfinished");
  assertEquals(seen(target), seen(source));
});

Deno.test({
  name: "--resume syncs the file's directory, which the killed run may not have done",
  ignore: Deno.build.os === "windows",
}, async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  const file = folder.file("a.kvb");
  Deno.writeFileSync(file, new Uint8Array());
  const { prototype } = Deno.FsFile;
  const { syncSync } = prototype;
  let isDirectorySynced = false;
  prototype.syncSync = function () {
    isDirectorySynced ||= this.statSync().isDirectory;
    syncSync.call(this);
  };
  try {
    await good(source, "backup", file, "--resume");
  } finally {
    prototype.syncSync = syncSync;
  }
  assertEquals(isDirectorySynced, true);
});

Deno.test("--unfinished ignores whatever a power failure left after the last valid block", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  // With keys that expire, the content hash takes a second pass over the file.
  await fill(source, 50);
  await good(source, "put", "expiring", "value", "--ttl", "1h");
  const file = folder.file("a.kvb");
  await good(source, "backup", file);
  const trailerBytes = [...readBlocks(file)].at(-2)!.endBytes;
  Deno.writeFileSync(file, Deno.readFileSync(file).fill(0, trailerBytes));
  await good(target, "verify", file, "--unfinished");
  await good(target, "restore", file, "--unfinished");
  assertEquals([...seen(target).keys()].sort(), [...seen(source).keys()].sort());
});

Deno.test("a corrupt file is reported with its first bad block, and nothing is restored", async () => {
  const random = randomFrom("damaged files");
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  await fill(source, 200);
  const file = folder.file("a.kvb");
  await good(source, "backup", file);
  const whole = Deno.readFileSync(file);
  const ends = [...readBlocks(file)].map(({ endBytes }) => endBytes);
  for (let i = 0; i < 20; i++) {
    const at = Math.floor(random() * whole.length);
    const damaged = whole.slice();
    damaged[at] ^= 1 << Math.floor(random() * 8);
    Deno.writeFileSync(file, damaged);
    const { code, err } = await kv(source, "verify", file);
    assertEquals(code, 1, `byte ${at}`);
    const bad = ends.findIndex((end) => end > at);
    assertStringIncludes(err, `block ${bad} at byte ${bad === 0 ? 0 : ends[bad - 1]}`);
    assertEquals((await kv(target, "restore", file)).code, 1);
  }
  assertEquals(seen(target).size, 0);
  Deno.writeTextFileSync(file, "this is no backup at all, but long enough for a block");
  assertMatch((await kv(source, "verify", file)).err, /is not a backup: it is text/);
  assertEquals((await kv(source, "verify", folder.file("none"))).code, 1);
});

/** Starts `kv backup --follow`, runs `work` once it records changes, and then interrupts it. */
async function followed(
  cluster: LoopbackCluster,
  file: string,
  work: () => Promise<void>,
): Promise<number> {
  const args = ["backup", file, "--follow", "30d", "-o", "json", "-e", cluster.url];
  const { runCommandLine } = await import("../../../src/cli/program.ts");
  let interrupt = () => {};
  let working: Promise<void> | undefined;
  const output = (onText: (text: string) => void) => ({
    isTerminal: false,
    columns: () => 80,
    rows: () => 24,
    write: (data: string | Uint8Array) => onText(String(data)),
  });
  const io: Io = {
    out: output(() => {}),
    err: output((text) => {
      if (!text.includes("recording changes")) return;
      working = work().finally(() => interrupt());
    }),
    stdin: () => new Blob([]).stream(),
    stdinIsTerminal: false,
    env: () => undefined,
    onSignal: (_, callback) => {
      interrupt = () => callback("SIGINT");
      return () => {};
    },
    onKey: () => undefined,
  };
  const code = await runCommandLine(args, io);
  await working;
  return code;
}

/** Waits until the file holds `count` changes of the first partition. */
async function recorded(file: string, count: number): Promise<void> {
  const deadlineMs = performance.now() + 30_000;
  while ((scanBackup(file).state.partitions.get(PARTITION)?.changes ?? 0) < count) {
    assert(performance.now() < deadlineMs, `${count} changes were not recorded`);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

/** Reports whether the file holds a cut at this index of the first partition. */
function hasCut(file: string, index: number): boolean {
  return [...readBlocks(file)].filter(({ block }) => block.type === BlockType.Cut)
    .flatMap(({ block }) => decodeCut(block.payload).partitions)
    .some(({ partition, applied }) => partition === PARTITION && applied === index);
}

Deno.test("--at restores to the end, the copy, an index or a time", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  const file = folder.file("a.kvb");
  await put(source, "a", "1");
  await put(source, "b", "1");
  await put(source, "c", "1");
  await put(source, "soon", "1", { ttlMs: 5000 });
  await put(source, "far", "1");
  let middleMs = 0;
  const code = await followed(source, file, async () => {
    await put(source, "a", "2"); // index 6
    await remove(source, "b"); // 7
    // A time restores the last cut before it, which can be recorded long after the changes.
    await until("a cut includes index 7", 30_000, () => hasCut(file, 7));
    middleMs = Date.now();
    await until("the clock advances", 30_000, () => Date.now() > middleMs);
    source.node.timeMs = 10_000; // "soon" has expired by then
    await put(source, "a", "3"); // 8
    await put(source, "b", "3", { ttlMs: TTL_MS }); // 9
    await put(source, "d", "3"); // 10
    await recorded(file, 5);
  });
  assertEquals(code, 0);
  const restorePoints: [string, Record<string, string>][] = [
    ["copy", { a: "1", b: "1", c: "1", far: "1", soon: "1" }],
    [`${PARTITION}:6`, { a: "2", b: "1", c: "1", far: "1", soon: "1" }],
    [`${PARTITION}:7`, { a: "2", c: "1", far: "1", soon: "1" }],
    [new Date(middleMs).toISOString(), { a: "2", c: "1", far: "1", soon: "1" }],
    [`${PARTITION}:9`, { a: "3", b: "3", c: "1", far: "1", soon: "1" }],
    ["end", { a: "3", b: "3", c: "1", d: "3", far: "1" }],
  ];
  for (const [at, expected] of restorePoints) {
    await using target = new LoopbackCluster("target");
    const { json } = await good(target, "restore", file, "--at", at);
    const found = [...seen(target)].map(([key, one]) => [key, (one as { value: string }).value]);
    assertEquals(Object.fromEntries(found), expected, at);
    const verified = await good(target, "verify", file, "--at", at, "--cluster");
    assertEquals(verified.json.content, json.content, at);
    if (at === "end") {
      assertEquals((seen(target).get("b") as { ttlMs: number }).ttlMs, TTL_MS);
    }
  }
  await using target = new LoopbackCluster("target");
  const rejected: [string, number, string][] = [
    [`${PARTITION}:4`, 1, "can be restored at indexes 5 to 10"],
    [`${PARTITION}:011`, 1, "can be restored at indexes 5 to 10"],
    ["3:4", 2, "no partition 3"],
    ["2001-01-01T00:00:00Z", 1, "the backup covers"],
    ["2099-01-01T00:00:00Z", 1, "the backup covers"],
    ["yesterday", 2, "expected end, copy"],
    ["7:1,7:2", 2, "expected end, copy"],
  ];
  for (const [at, code, words] of rejected) {
    const end = await kv(target, "restore", file, "--at", at);
    assertEquals(end.code, code, at);
    assertStringIncludes(end.err, words);
  }
  assertEquals(seen(target).size, 0);
});

Deno.test("Ctrl-C records the last changes even if followers lag", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  await put(source, "a", "1");
  const file = folder.file("a.kvb");
  const { node } = source;
  const events = node.events.bind(node);
  let behindUntilMs = 0;
  node.events = (partition, position, ...rest) => {
    if (performance.now() >= behindUntilMs) return events(partition, position, ...rest);
    const result = Promise.resolve({ ok: true, partition, timeMs: 0, events: [], position });
    return { result, seen: () => undefined, refreshRevision: () => 0, cancel: () => {} };
  };
  const code = await followed(source, file, async () => {
    behindUntilMs = performance.now() + 1800;
    await put(source, "a", "2");
  });
  assertEquals(code, 0);
  await good(target, "restore", file);
  assertEquals((seen(target).get("a") as { value: string }).value, "2");
});

Deno.test("a restore stops at the last consistent cut by default, even if later changes were recorded", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await put(source, "early", "1");
  const file = folder.file("a.kvb");
  const { node } = source;
  const find = node.takeConsistentCut.bind(node);
  node.takeConsistentCut = async (options) => {
    const restorePoint = await find(options);
    await put(source, "late", "1");
    return restorePoint;
  };
  await good(source, "backup", file);
  for (const [at, keys] of [["end", ["early"]], [`${PARTITION}:2`, ["early", "late"]]] as const) {
    await using target = new LoopbackCluster("target");
    const { err } = await good(target, "restore", file, "--at", at);
    assertEquals([[...seen(target).keys()], err.includes("consistent snapshot")], [keys, false]);
  }
});

/** Restores a file into an empty cluster, verifies the cluster, and returns its keys. */
async function restoreKeys(file: string, ...flags: string[]): Promise<string[]> {
  await using target = new LoopbackCluster("target");
  await good(target, "restore", file, ...flags);
  await good(target, "verify", file, "--cluster", ...flags);
  return [...seen(target).keys()];
}

Deno.test("a backup records the whole revision of its cut, even if a page ends inside it", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await put(source, "early", "1");
  const file = folder.file("a.kvb");
  const { node } = source;
  const find = node.takeConsistentCut.bind(node);
  node.takeConsistentCut = (options) => writeTransientKeys(source).then(() => find(options));
  await good(source, "backup", file);
  assertEquals(await restoreKeys(file), ["early"]);
  await good(source, "verify", file, "--cluster");
});

Deno.test("a restore never applies part of a revision that spans two blocks", async (t) => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await put(source, "early", "1");
  const file = folder.file("a.kvb");
  const code = await followed(source, file, async () => {
    await writeTransientKeys(source); // index 2
    const value = Uint8Array.of(49);
    source.node.applyAt("late", { kind: "put", key: "late", value, contentType: "text/plain" });
  });
  assertEquals(code, 0);
  await t.step("at the revision's index", async () => {
    assertEquals(await restoreKeys(file, "--at", `${PARTITION}:2`), ["early"]);
  });
  await t.step("at the end of a file that lacks the second block", async () => {
    const first = [...readBlocks(file)].find(({ block }) =>
      block.payload.length > CHANGES_SIZE_BYTES_MAX
    )!;
    Deno.truncateSync(file, first.endBytes);
    assertEquals(await restoreKeys(file, "--unfinished"), ["early"]);
    const { json } = await good(source, "verify", file, "--unfinished");
    assertEquals(json.partitions[0].changesTo, 1);
    const { err } = await kv(source, "verify", file, "--unfinished", "--at", `${PARTITION}:2`);
    assertStringIncludes(err, "can be restored at indexes 1 to 1");
  });
});

Deno.test("without a consistent cut, only a backup with --no-changes succeeds", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  await put(source, "a", "1");
  source.cut = (path) => path === "/cluster/moment" ? "refuse" : undefined;
  const file = folder.file("a.kvb");
  const { code, err } = await kv(source, "backup", folder.file("refused.kvb"));
  assertEquals([code !== 0, err.includes("--no-changes")], [true, true]);
  await good(source, "backup", file, "--no-changes");
  assertStringIncludes((await good(target, "restore", file)).err, "no consistent snapshot");
  assertEquals(seen(target), seen(source));
});

/** Adds items to a collection, creating it if necessary. */
async function addItems(cluster: LoopbackCluster, key: string, kind: string, items: unknown) {
  const url = `http://${cluster.url}/key/${key}`;
  const held = await fetch(`${url}?limit=1`);
  const { revision } = await held.json();
  const response = await fetch(`${url}/items`, {
    method: "POST",
    headers: {
      "content-type": `application/x-redis-${kind}+json`,
      ...(held.ok ? { "if-match": `"${revision}"` } : { "if-none-match": "*" }),
    },
    body: JSON.stringify(items),
  });
  assert(response.ok, await response.text());
}

/** Returns all values by key, with collections as JSON text. */
function documents(cluster: LoopbackCluster): Record<string, unknown> {
  const found = [...cluster.node.stores.values()].flatMap((store) =>
    [...scanStore(store)].map(({ key }) => [key, store.read(key)?.value])
  );
  return Object.fromEntries(found);
}

Deno.test("large collections are restored with their item edits at each restore point", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  const file = folder.file("a.kvb");
  const numbers = Array.from({ length: 4000 }, (_, i) => i);
  await addItems(source, "board", "zset", numbers.map((i) => [`member ${i}`, i % 100]));
  await addItems(source, "jobs", "list", numbers.map((i) => `job ${i}`));
  await addItems(source, "h", "hash", { a: "1" });
  await addItems(source, "gone", "set", ["a"]);
  await put(source, "short", "1");
  const before = documents(source);
  const store = source.node.stores.get(PARTITION)!;
  const changes = async (...then: TxnOperation[]) => {
    const compares = then.flatMap((operation): TxnCompare[] => {
      if (operation.kind !== "edit") return [];
      const { key } = operation;
      return [{ target: "revision", operator: "=", key, revision: store.get(key)?.revision ?? 0 }];
    });
    const command = { kind: "txn", compares, then, else: [] } as const;
    const response = await source.node.write(command, undefined, {
      forward: "forward",
      timeoutMs: 1,
    });
    assertEquals(response.ok && response.applied.result.kind, "txn");
  };
  const contentType = "application/x-redis-list+json";
  const code = await followed(source, file, async () => {
    const builder = new CollectionEditBuilder(store.lists("jobs"));
    builder.splice(0, 0, 2000);
    await changes({ kind: "edit", key: "jobs", contentType, isNew: false, edits: builder.take() });
    await changes({ kind: "move", key: "queue", from: "jobs" });
    await addItems(source, "queue", "list", ["last"]);
    await addItems(source, "board", "zset", [["new", 50.5]]);
    await changes({ kind: "move", key: "gone", from: "h" });
    await put(source, "board2", "1");
    await remove(source, "short");
    await addItems(source, "short", "set", ["long now"]);
    await recorded(file, 10);
  });
  assertEquals(code, 0);
  for (const [at, expected] of [["copy", before], ["end", documents(source)]] as const) {
    await using target = new LoopbackCluster("target");
    const { json } = await good(target, "restore", file, "--at", at);
    assertEquals(json.checked, true);
    assertEquals(documents(target), expected, at);
    await good(target, "verify", file, "--at", at, "--cluster");
    if (at === "copy") continue;
    await addItems(target, "queue", "list", ["one more"]);
    assertEquals((await kv(target, "verify", file, "--cluster")).code, 1);
  }
  // This collection was dumped under a key outside the prefix.
  await using target = new LoopbackCluster("target");
  await good(target, "restore", file, "--prefix", "queue");
  assertEquals([...seen(target).keys()], ["queue"]);
  const read = async (cluster) => (await good(cluster, "get", "--items", "queue")).json.value;
  assertEquals(await read(target), await read(source));
});

Deno.test("an interrupted restore resumes, but only into the same cluster", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  await using other = new LoopbackCluster("other");
  await fill(source, 5000);
  const file = folder.file("a.kvb");
  await good(source, "backup", file);
  const restored = () => JSON.parse(Deno.readTextFileSync(`${file}.restored`));
  // Truncate the batched responses, and reject all batches once some keys have been restored.
  target.cut = (path) =>
    !/^\/(calls|batch)/.test(path) ? undefined : restored().count > 0 ? "refuse" : 20_000;
  const cutOff = await kv(target, "restore", file);
  assert(cutOff.code !== 0 && cutOff.err.includes("continue with --resume"), cutOff.err);
  const { count } = restored();
  assert(count > 0 && count < 5000, `${count} keys`);
  assertEquals((await kv(target, "restore", file)).code, 4, "it holds keys");
  assertEquals((await kv(other, "restore", file, "--resume")).code, 4, "another cluster");
  assertEquals((await kv(target, "restore", file, "--resume", "--at", "copy")).code, 4);
  target.cut = () => undefined;
  const { json } = await good(target, "restore", file, "--resume");
  assertEquals(json.checked, true);
  assertEquals(seen(target), seen(source));
  assertEquals((await kv(target, "restore", file, "--resume")).code, 1, "nothing to resume");
});

Deno.test("verify reports the same content hash as the backup", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await fill(source, 200);
  const file = folder.file("a.kvb");
  const { json } = await good(source, "backup", file);
  const { json: verified } = await good(source, "verify", file, "--at", "copy");
  assertEquals(verified.content satisfies Content, json.content);
});

Deno.test("backup prints the content hash that a restore of its changes prints", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  const file = folder.file("a.kvb");
  await put(source, "a", "1");
  let interrupt = () => {};
  const backup = await runCommand(["backup", file, "--follow", "-o", "json", "-e", source.url], {
    onStart: (send) => interrupt = () => send("SIGINT"),
    onNote: (text) => {
      if (!text.includes("recording changes")) return;
      put(source, "a", "2").then(() => recorded(file, 1)).finally(interrupt);
    },
  });
  const restore = await runCommand(["restore", file, "-o", "json", "-e", target.url]);
  assertEquals([backup.code, restore.code], [0, 0], backup.err + restore.err);
  assertEquals(JSON.parse(backup.out).content, JSON.parse(restore.out).content);
});
