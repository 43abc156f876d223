// Tests nodes that start on an incomplete copy of their data directory (invariant:
// lost-wal-founds-nothing).

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { hostedOn, pathsOn, TieredPartition } from "../../drivers/tiered_partition.ts";
import { range } from "../../../support/arrays.ts";
import { ignoringProcessExit } from "../../idle_cluster.ts";
import { withCluster, withIdleCluster } from "../checked_cluster.ts";

const BUDGET_BYTES = 16 * 1024;
const TIERED = Object.fromEntries(range(0, 5).map((i) => [`n${i}`, BUDGET_BYTES]));

/** Runs `body` on a cluster whose nodes have snapshots, value files and later log entries. */
function withData(nodes, body) {
  const lines = [];
  const onLog = (node, _, fields) => lines.push({ node, ...fields });
  const options = { nodes, partitions: 1, budgetBytesOf: TIERED, onLog };
  return withIdleCluster(options, async (cluster) => {
    const partition = new TieredPartition(cluster);
    await partition.fill(range(0, 100));
    for (const node of cluster.nodes.filter(hostedOn)) {
      await partition.on(node, () => running(node).hosting.meta().replica.wantSnapshot());
      await partition.checkpoint(node);
    }
    await partition.fill(range(90, 110));
    const findLines = (node, event) =>
      lines.filter((line) => line.node === node.name && line.event === event);
    await body({ cluster, partition, findLines }, cluster.nodes);
  });
}

const running = (node) => node.process.running.node;
const listData = (node) => [...pathsOn(node, "snapshots/"), ...pathsOn(node, "values/")];

/** Stops the node, deletes the files below `prefix` and returns them. */
function takeAway(node, prefix) {
  node.crash();
  const files = [...node.files()].filter(([path]) => path.startsWith(prefix));
  for (const [path, content] of files) {
    node.disk.remove(path);
    // The invariants excuse only the losses that they are told of.
    if (path.startsWith("values/")) node.undamagedFiles.set(path, [content]);
    if (!path.startsWith("wal/")) node.mayBeDamaged = true;
  }
  return files;
}

/** Stops the node, and copies files over those that it has, as `cp -r` does. */
function putBack(node, files) {
  node.crash();
  for (const [path] of files) node.disk.remove(path);
  node.addFiles(files);
}

async function start(cluster, nodes, durationMs = 10_000) {
  for (const node of nodes) cluster.scheduler.schedule(0, () => node.start());
  await cluster.run(durationMs);
}

for (const lost of [["wal/"], ["wal/", "snapshots/"], ["wal/", "values/"]]) {
  Deno.test(`a single node without ${lost.join(" and ")} stops, and changes nothing`, async () => {
    await withData(1, async ({ cluster, partition }, [node]) => {
      const files = lost.flatMap((prefix) => takeAway(node, prefix));
      const before = node.files();
      await start(cluster, [node]);
      assertMatch(
        cluster.failures.pop(),
        /Cannot start: .* write-ahead log \(folder wal\) is missing/,
      );
      assertEquals(node.files(), before);
      putBack(node, files);
      await partition.assertWhole();
    });
  });
}

for (const count of [2, 3]) {
  Deno.test(`${count} of three nodes without a WAL wait until it is copied back`, async () => {
    await withData(3, async ({ cluster, partition, findLines }, nodes) => {
      const victims = nodes.slice(0, count);
      const wals = victims.map((node) => takeAway(node, "wal/"));
      const data = victims.map(listData);
      // Each start adds a segment, which the original files do not overwrite.
      for (let starts = 1; starts <= 4; starts++) {
        for (const node of victims) node.crash();
        await start(cluster, victims);
        for (const node of victims) {
          assertStringIncludes(running(node).api.ready().reason, "write-ahead log");
          assertEquals(findLines(node, "wal.missing").length, starts);
        }
      }
      assertEquals(victims.map(listData), data);
      victims.forEach((node, i) => putBack(node, wals[i]));
      await start(cluster, victims);
      await partition.assertWhole();
      for (const node of victims) assertEquals(findLines(node, "wal.damaged"), []);
    });
  });
}

Deno.test("a WAL that is copied back without overwriting is rejected, and nothing changes", async () => {
  await withData(3, async ({ cluster, partition }, nodes) => {
    // Each start adds a segment.
    for (let starts = 0; starts < 3; starts++) {
      for (const node of nodes) node.crash();
      await start(cluster, nodes, 2000);
    }
    const [node] = nodes;
    const wals = nodes.map((one) => takeAway(one, "wal/"));
    await start(cluster, [node], 2000);
    node.crash();
    node.addFiles(wals[0].filter(([path]) => !node.files().has(path)));
    const before = node.files();
    await start(cluster, [node], 2000);
    assertStringIncludes(cluster.failures.pop(), "replace the whole folder");
    assertEquals(node.files(), before);
    nodes.forEach((one, i) => putBack(one, wals[i]));
    await start(cluster, nodes);
    await partition.assertWhole();
  });
});

Deno.test("empty initial nodes found no cluster beside one that has lost only its WAL", async () => {
  await withData(3, async ({ cluster, findLines }, nodes) => {
    for (const node of nodes.slice(0, 2)) node.wipe();
    takeAway(nodes[2], "wal/");
    await start(cluster, nodes, 20_000);
    assertEquals(nodes.map((node) => cluster.view(node).clusterId), ["", "", ""]);
    const status = await cluster.fetch(nodes[2], "/cluster/status");
    assertStringIncludes((await status.json()).detail, "folder wal");
    assertStringIncludes(findLines(nodes[0], "bootstrap.waiting").at(-1).reason, "folder wal");
  });
});

Deno.test("a member without its WAL keeps its files until the cluster admits it", async () => {
  await withData(3, async ({ cluster, partition }, nodes) => {
    const [node, ...others] = nodes;
    takeAway(node, "wal/");
    node.addFiles([["snapshots/1-notes.txt", new Uint8Array(1)]]);
    const data = listData(node);
    for (const other of others) cluster.network.refuse(node.name, other.name);
    await start(cluster, [node]);
    assertEquals(listData(node), data);
    await partition.fill(range(0, 50));
    cluster.network.healAll();
    await partition.assertWhole();
    assertEquals(listData(node).filter((path) => data.includes(path)), ["snapshots/1-notes.txt"]);
  });
});

Deno.test("a crash at any disk call of a rejoin leaves no file of the lost WAL", async () => {
  await ignoringProcessExit(async () => {
    for (let call = 1, hasCrashed = true; hasCrashed; call++) {
      await withData(3, async ({ cluster, partition }, [node]) => {
        takeAway(node, "wal/");
        const data = listData(node);
        await partition.fill(range(0, 50));
        let calls = 0;
        node.onDiskCall = ({ kind, path }) => {
          const isDeletion = kind === "remove" && data.includes(path);
          if ((isDeletion || calls > 0) && ++calls === call) node.powerCut(false);
        };
        await start(cluster, [node]);
        node.onDiskCall = undefined;
        // The first calls delete the files, and the next ones create a replica.
        hasCrashed = call <= data.length + 2;
        await partition.assertWhole();
        assertEquals(listData(node).filter((path) => data.includes(path)), []);
      });
    }
  });
});

Deno.test("two of five nodes without a WAL keep the files that their partition needs", async () => {
  await withData(5, async ({ cluster, partition }, nodes) => {
    const victims = nodes.filter(hostedOn).slice(0, 2);
    const wals = victims.map((node) => takeAway(node, "wal/"));
    const data = victims.map(listData);
    await start(cluster, victims, 30_000);
    assertEquals(victims.map(listData), data);
    victims.forEach((node, i) => putBack(node, wals[i]));
    await start(cluster, victims, 30_000);
    await partition.assertWhole(nodes.filter(hostedOn));
  });
});

Deno.test("other programs' files do not prevent a first start", async () => {
  await withCluster({ nodes: 1, partitions: 1 }, async (cluster) => {
    const paths = ["notes.txt", "wal/notes", "snapshots/1-a.snap", "values/a/1.val", "values/b"];
    cluster.nodes[0].addFiles(paths.map((path) => [path, new Uint8Array(1)]));
    cluster.start();
    await cluster.settle();
    assert(paths.every((path) => cluster.nodes[0].files().has(path)));
  });
});

for (const count of [1, 3]) {
  for (const prefix of ["snapshots/", "snapshots/1-"]) {
    Deno.test(`${count} of ${count} nodes name the missing files ${prefix}*`, async () => {
      await withData(count, async ({ cluster, partition, findLines }, nodes) => {
        const snapshots = nodes.map((node) => takeAway(node, prefix));
        const data = nodes.map(listData);
        await start(cluster, nodes);
        const names = nodes.map(({ name }) => name).join(", ");
        for (const [i, node] of nodes.entries()) {
          const logged = findLines(node, "snapshot.missing").map(({ path }) => path);
          assertEquals(logged, snapshots[i].map(([path]) => path).sort());
          const { api } = running(node);
          assertMatch(api.ready().reason, /no leader, and a snapshot .* is missing/);
          const { tolerates } = await partition.on(node, () => api.tolerance(false));
          assertMatch(tolerates.node.limit, new RegExp(`no leader, .*snapshot.* on ${names}$`));
        }
        assertEquals(nodes.map(listData), data);
        nodes.forEach((node, i) => putBack(node, snapshots[i]));
        await start(cluster, nodes);
        await partition.assertWhole();
      });
    });
  }
}

Deno.test("a node names a missing snapshot that its leader then replaces", async () => {
  await withData(3, async ({ partition, findLines }, [node]) => {
    const [[path]] = takeAway(node, "snapshots/1-");
    await partition.assertWhole();
    assertEquals(findLines(node, "snapshot.missing").map((line) => line.path), [path]);
  });
});

Deno.test("a single node names its missing value files, and serves them once they are back", async () => {
  await withData(1, async ({ cluster, partition, findLines }, [node]) => {
    const files = takeAway(node, "values/");
    await start(cluster, [node], 60_000);
    assert(findLines(node, "values.file_missing").length > 0);
    putBack(node, files);
    await partition.assertWhole();
  });
});
