// Tests that `kv export` reads a consistent snapshot under concurrent writes, and warns if it
// cannot.

import { existsSync } from "node:fs";
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { largeTest } from "../../support/scale.ts";
import { run } from "../terminal.ts";
import { Folder, LoopbackCluster } from "./loopback_cluster.ts";
import { scanStore } from "../../store/scan.ts";

/** Enough keys to need more than one export page. */
const KEYS = 2500;

async function filled(): Promise<LoopbackCluster> {
  const cluster = new LoopbackCluster("source");
  for (let from = 0; from < KEYS; from += 500) {
    const operations = Array.from({ length: 500 }, (_, i) => ({
      op: "put",
      key: `${i % 2 === 0 ? "near" : "far"}${from + i}`,
      value: "1",
    }));
    await put(cluster, operations);
  }
  return cluster;
}

async function put(cluster: LoopbackCluster, operations: unknown[]): Promise<void> {
  const response = await fetch(`http://${cluster.url}/batch`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ operations }),
  });
  await response.body?.cancel();
  assertEquals(response.status, 200);
}

/** Calls `act` when the second page of each snapshot is requested. */
function beforeSecondPage(cluster: LoopbackCluster, act: () => void): void {
  const { node } = cluster;
  const read = node.scanPages.bind(node);
  const snapshotIds = new Set<string | undefined>();
  node.scanPages = (partitions, queryFor, boundsOf, options) => {
    const { want, start, snapshotId } = queryFor(1);
    if (want === "records" && start !== "" && !snapshotIds.has(snapshotId)) {
      snapshotIds.add(snapshotId);
      act();
    }
    return read(partitions, queryFor, boundsOf, options);
  };
}

function change(cluster: LoopbackCluster): void {
  for (const store of cluster.node.stores.values()) {
    for (const { key } of [...scanStore(store)]) {
      cluster.node.applyAt(key, { kind: "put", key, value: new Uint8Array([50]), contentType: "" });
    }
  }
}

function valuesIn(file: string): { values: Set<string>; end: Record<string, unknown> } {
  const lines = Deno.readTextFileSync(file).trim().split("\n").map((line) => JSON.parse(line));
  const end = lines.pop();
  assertEquals([end.done, end.count, lines.length], [true, KEYS, KEYS]);
  return { values: new Set(lines.map(({ value }) => value)), end };
}

Deno.test("an export is a consistent snapshot despite concurrent writes", async () => {
  using folder = new Folder();
  await using cluster = await filled();
  const file = folder.file("all.ndjson");
  beforeSecondPage(cluster, () => change(cluster));
  const { code, err } = await run(["export", file, "-e", cluster.url]);
  assertEquals(code, 0, err);
  const { values, end } = valuesIn(file);
  assertEquals([values.size, end.oneMoment], [1, true]);
});

largeTest(
  "after losing its snapshot, an export restarts to a file, and fails to a pipe unless it may go on",
  async () => {
    using folder = new Folder();
    await using cluster = await filled();
    const file = folder.file("all.ndjson");
    let losses = 0;
    beforeSecondPage(cluster, () => {
      if (++losses > 2) return;
      cluster.node.forgetPinnedViews();
      change(cluster);
    });
    const { code, err } = await run(["export", file, "-e", cluster.url]);
    assertEquals(code, 0, err);
    assertStringIncludes(err, "restarting the export");
    const { values, end } = valuesIn(file);
    assertEquals([values.size, end.oneMoment], [1, true]);
    losses = 0;
    const failed = await run(["export", "-e", cluster.url]);
    assertEquals([failed.code, failed.out.includes('"done"')], [1, false]);
    assertStringIncludes(failed.err, "--allow-inconsistent");
    losses = 0;
    const piped = await run(["export", "-e", cluster.url, "--allow-inconsistent"]);
    assertEquals(piped.code, 0, piped.err);
    assertStringIncludes(piped.err, "uses a later snapshot");
    const lines = piped.out.trim().split("\n").map((line) => JSON.parse(line));
    const { count, oneMoment, watchCursor } = lines.pop();
    assertEquals([count, oneMoment], [KEYS, false]);
    assertEquals(new Set(lines.map(({ key }) => key)).size, KEYS, "each key was exported once");
    assert(watchCursor !== undefined);
  },
);

largeTest("an export that restarts keeps no checkpoint of the bytes that it replaces", async () => {
  using folder = new Folder();
  await using cluster = await filled();
  const file = folder.file("all.ndjson");
  const { node } = cluster;
  let losses = 0;
  beforeSecondPage(cluster, () => losses++ === 0 && node.forgetPinnedViews());
  // A crash during the new first page would leave these files to `--resume`.
  let hasCheckpoint;
  const read = node.scanPages;
  node.scanPages = (partitions, queryFor, ...rest) => {
    const { want, start } = queryFor(1);
    if (want === "records" && start === "") hasCheckpoint = existsSync(`${file}.resume`);
    return read(partitions, queryFor, ...rest);
  };
  const { code, err } = await run(["export", file, "-e", cluster.url]);
  assertStringIncludes(err, "restarting the export");
  assertEquals([code, hasCheckpoint], [0, false]);
});

largeTest(
  "the times of expiry count from the snapshot, however long the export takes",
  async () => {
    await using cluster = await filled();
    await put(cluster, ["!first", "~last"].map((key) => ({ op: "put", key, value: "v", ttl: 60 })));
    const [{ now }, startMs] = [Date, Date.now()];
    const onOutput = () => void (Date.now = () => now() + 3_600_000);
    const { out } = await run(["export", "-e", cluster.url], { onOutput }).finally(() =>
      Date.now = now
    );
    const times = out.trim().split("\n").flatMap((line) => JSON.parse(line).expiresAt ?? []);
    assertEquals(times, [times[0], times[0]]);
    assert(times[0] >= startMs + 60_000 && times[0] <= Date.now() + 60_000);
  },
);
