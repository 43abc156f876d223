// Fills real nodes on small file systems, and applies each remedy of the manual. Writes must resume
// within two minutes, and no other key may be lost. Mounting a tmpfs requires root on Linux.

import { Buffer } from "node:buffer";
import { statfsSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { assert, assertEquals } from "@std/assert";
import { canMount, TmpfsDisks } from "../../chaos/systems/tmpfs_disks.ts";
import { TestCluster } from "../../scripts/support/cluster.ts";
import { until } from "../../scripts/support/wait.ts";
import { buildRelease, commitNamed } from "../support/earlier_version.ts";

const MiB = 1024 * 1024;
const REMEDY_MS_MAX = 120_000;
/** A disk on which the room for the snapshot stops growth, just before the minimum room would. */
const SMALL_MIB = 440;
/** A disk on which the minimum room stops growth. */
const TINY_MIB = 290;
const LARGE_MIB = 2048;
const VALUE_BYTES = MiB;
const PARTS = 5;
/** Time for which a full cluster accepts no data. */
const FULL_MS = 3000;
const RETRY_MS = 500;

const ignore = !canMount();
if (ignore) console.log("skipped: requires root with permission to mount");
/** The last release that let its data take the space for snapshots. */
const earlier = commitNamed("904f76e9");

/** Random bytes, which compression cannot shrink. */
const VALUE = new Uint8Array(VALUE_BYTES);
for (let at = 0; at < VALUE_BYTES; at += 65_536) {
  crypto.getRandomValues(VALUE.subarray(at, at + 65_536));
}

class FilledCluster {
  /** The acknowledged keys that must still exist. */
  keys = [];
  #count = 0;
  #disks = new TmpfsDisks();
  #dir = Deno.makeTempDirSync({ prefix: "pontoon-full-" });

  constructor(nodes, sizeMiB, checkout?) {
    for (let i = 1; i <= nodes; i++) this.mount(`n${i}`, sizeMiB);
    this.options = { nodes, dir: this.#dir, checkout };
    this.cluster = TestCluster.start(this.options);
  }

  mount(name, sizeMiB) {
    this.#disks.mount(`${this.#dir}/${name}`, `${sizeMiB}m`);
  }

  /** Makes the node's disk as small as its contents. */
  takeEveryByte(node) {
    this.#disks.fill(node.dataDir);
  }

  /** Returns the space that `takeEveryByte` took, once the node has freed that of its data. */
  async returnSpace(node) {
    await until("the data's space is free", REMEDY_MS_MAX, () => {
      const { bavail, blocks } = statfsSync(node.dataDir);
      return bavail > 0.75 * blocks;
    });
    this.#disks.empty(node.dataDir);
  }

  /** Gives a stopped node a large, empty disk. */
  replaceDisk(node) {
    this.#disks.discard(node.dataDir);
    this.mount(node.name, LARGE_MIB);
  }

  async send(method, path, body?, node = this.cluster.nodes.find(({ process }) => process)) {
    const headers = method === "POST" ? { "content-type": "application/json" } : {};
    const signal = AbortSignal.timeout(30_000);
    const response = await fetch(`http://${node.http}${path}`, { method, body, headers, signal })
      .catch(() => undefined);
    const bytes = await response?.bytes().catch(() => undefined);
    return { status: response?.status ?? 0, bytes };
  }

  /** Adds values until they have been rejected for lack of space for some time. */
  async grow() {
    await this.cluster.ready(REMEDY_MS_MAX);
    let rejectedMs;
    await until("the disks are full", 10 * REMEDY_MS_MAX, async () => {
      for (;;) {
        const key = `data-${this.#count % PARTS}-${this.#count++}`;
        const { status, bytes } = await this.send("PUT", `/key/${key}`, VALUE);
        if (status !== 201) {
          if (new TextDecoder().decode(bytes).includes("disk-full")) rejectedMs ??= Date.now();
          await delay(RETRY_MS);
          return Date.now() - rejectedMs > FULL_MS;
        }
        this.keys.push(key);
        rejectedMs = undefined;
      }
    });
  }

  async delete(prefix) {
    const send = () => this.send("DELETE", `/keys?prefix=${prefix}`);
    await until("the deletion", REMEDY_MS_MAX, async () => (await send()).status === 200);
    this.keys = this.keys.filter((key) => !key.startsWith(prefix));
  }

  async assertRescued() {
    await until("writes resume", REMEDY_MS_MAX, async () => {
      const { status } = await this.send("PUT", `/key/probe/${this.#count++}`, "v");
      return status === 201;
    });
    for (const key of this.keys) {
      const { status, bytes } = await until(`${key} responds`, REMEDY_MS_MAX, async () => {
        const response = await this.send("GET", `/key/${key}?raw`);
        return response.status > 0 && response.status < 500 && response;
      });
      assertEquals(status, 200, key);
      assert(Buffer.compare(bytes, VALUE) === 0, key);
    }
  }

  /** Restarts the node with this version, which later nodes run too. */
  async restart(node) {
    await this.cluster.kill(node);
    node.checkout = this.options.checkout = undefined;
    this.cluster.spawn(node);
    await this.cluster.ready(REMEDY_MS_MAX);
  }

  async [Symbol.asyncDispose]() {
    await this.cluster[Symbol.asyncDispose]();
    for (const { dataDir } of this.cluster.nodes) this.#disks.discard(dataDir);
    Deno.removeSync(this.#dir, { recursive: true });
  }
}

Deno.test("a full node is rescued by deleting a fifth, and by a flush", { ignore }, async (t) => {
  await using filled = new FilledCluster(1, SMALL_MIB);
  const [node] = filled.cluster.nodes;
  await filled.grow();
  await t.step("a fifth is deleted", async () => {
    await filled.delete("data-0-");
    await filled.assertRescued();
  });
  await t.step("a fifth expires", async () => {
    await filled.grow();
    for (const key of filled.keys.splice(0, Math.ceil(filled.keys.length / PARTS))) {
      assertEquals((await filled.send("POST", `/key/${key}/ttl`, '{"ttl":1}')).status, 200);
    }
    await filled.assertRescued();
  });
  await t.step("it restarts without a free byte, and is flushed", async () => {
    await filled.grow();
    filled.takeEveryByte(node);
    await filled.restart(node);
    await filled.delete("data-");
    await filled.returnSpace(node);
    await filled.assertRescued();
  });
});

Deno.test("a full cluster is rescued by larger disks", { ignore }, async () => {
  await using filled = new FilledCluster(3, TINY_MIB);
  const { cluster } = filled;
  await filled.grow();
  // Two voters with room are a majority.
  for (const node of cluster.nodes.slice(1)) {
    const isStoppable = async () =>
      (await filled.send("GET", "/health/stoppable", undefined, node)).status === 200;
    await until(`${node.name} is safe to stop`, REMEDY_MS_MAX, isStoppable);
    await cluster.kill(node);
    filled.replaceDisk(node);
    cluster.spawn(node, ["--join", cluster.nodes[0].peer]);
    await cluster.ready(REMEDY_MS_MAX);
  }
  await filled.assertRescued();
});

Deno.test("a node that 0.6.0 has filled is rescued by an upgrade and deletions", {
  ignore: ignore || earlier === undefined,
}, async () => {
  const dir = buildRelease(earlier);
  await using filled = new FilledCluster(1, 580, dir);
  const { cluster } = filled;
  await filled.grow();
  await filled.restart(cluster.nodes[0]);
  // How far 0.6.0 gets depends on timing, and the rest must fit the disk twice.
  for (const prefix of ["data-0-", "data-1-"]) await filled.delete(prefix);
  await filled.assertRescued();
  // New data must not take the space that the next deletion needs.
  await filled.grow();
  await filled.delete("data-2-");
  await filled.assertRescued();
});

Deno.test("a full node is rescued by new nodes", { ignore }, async () => {
  await using filled = new FilledCluster(1, TINY_MIB);
  const { cluster } = filled;
  await filled.grow();
  for (const name of ["n2", "n3"]) {
    filled.mount(name, LARGE_MIB);
    cluster.join(name, cluster.nodes[0]);
  }
  await filled.assertRescued();
});
