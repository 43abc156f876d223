// Tests the repair of damaged value files from peers, on simulated clusters.

import { assert, assertEquals } from "@std/assert";
import { toReadFailure } from "../../../../src/node/serving/value_reads.ts";
import { ValueReadError } from "../../../../src/values/mod.ts";
import { decodeValueResponse, encodeValueResponse } from "../../../../src/node/peer/value_codec.ts";
import { encodeChanges, encodeEnvelope, FILE_SPAN_BYTES } from "../../../../src/store/mod.ts";
import type { IdleOptions } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";
import {
  flipValue,
  hostedOn,
  keyAt,
  pathsOn,
  TieredPartition,
  valueStats,
} from "../../drivers/tiered_partition.ts";
import { range } from "../../../support/arrays.ts";

const BUDGET_BYTES = 16 * 1024;
const ALL_TIERED = { n0: BUDGET_BYTES, n1: BUDGET_BYTES, n2: BUDGET_BYTES, n3: BUDGET_BYTES };
const KEYS = range(0, 100);

/** Runs `body` on a cluster whose keys are in synced files. The leader is the first node. */
function withColdKeys(
  options: Partial<IdleOptions>,
  body: (partition: TieredPartition, nodes: SimNode[], events: unknown[]) => Promise<void>,
): Promise<void> {
  const events: unknown[] = [];
  const onLog = (_node, _message, { event }) => void events.push(event);
  const all = { nodes: 3, partitions: 1, budgetBytesOf: ALL_TIERED, onLog, ...options };
  return withIdleCluster(all, async (cluster) => {
    const partition = new TieredPartition(cluster);
    await partition.fill(KEYS);
    for (const node of cluster.nodes) await partition.checkpoint(node);
    const leader = partition.leader!;
    await body(partition, [leader, ...cluster.nodes.filter((one) => one !== leader)], events);
  });
}

/** Reads a key from a node's own replica, and resolves with its value or the error's code. */
function readOn(partition: TieredPartition, node: SimNode, number: number): Promise<unknown> {
  const { valueStore } = node.process!.running!.node.hosting.tiering;
  const read = () => hostedOn(node)!.machine.store.get(keyAt(number))?.value;
  return partition.on(node, () => Promise.resolve(valueStore.read(read)).catch(({ code }) => code));
}

function getAll(numbers: number[]) {
  const then = numbers.map((number) => ({ kind: "get", key: keyAt(number) } as const));
  return { kind: "txn", compares: [], then, else: [] } as const;
}

for (const [peers, budgetBytesOf] of [["cold", ALL_TIERED], ["hot", { n0: BUDGET_BYTES }]]) {
  Deno.test(`a read repairs a flipped bit from a peer whose copy is ${peers}`, async () => {
    await withColdKeys({ budgetBytesOf }, async (partition, _, events) => {
      const [node] = partition.cluster.nodes;
      flipValue(node, 7);
      const response = await readOn(partition, node, 7);
      assertEquals(response, partition.model.get(keyAt(7)));
      assert(events.includes("values.repaired"));
      await partition.assertWhole();
      assertEquals(valueStats(node).repairs, 1, "the copy must be stored");
    });
  });
}

Deno.test("a peer supplies only the revision that was requested", async () => {
  await withColdKeys({}, async (partition, [, slow]) => {
    flipValue(slow, 7);
    const { machine: { store }, tier } = hostedOn(slow)!;
    const old = store.cold!.locate(keyAt(7))!;
    const clone = store.freeze();
    await partition.fill([7]);
    const scope = slow.process!.running!.node.hosting.tiering.valueStore.createScope();
    const fetch = () => scope.fetch(tier.values, [old], "request").catch(({ code }) => code);
    assertEquals(await partition.on(slow, fetch), "damaged");
    scope.release();
    clone.records.release();
    await partition.assertWhole();
  });
});

Deno.test("a response that is damaged or for another revision is not a repair", () => {
  const query = { partition: 1, key: "k", revision: 5 };
  const body = encodeValueResponse(query, Uint8Array.of(0, 0, 0, 0, 1, 7));
  assertEquals(decodeValueResponse({ ...query, revision: 6 }, body), "unavailable");
  for (let at = 1; at < body.length; at++) {
    assertEquals(decodeValueResponse(query, body.with(at, body[at] ^ 1)), "unavailable");
    assertEquals(decodeValueResponse(query, body.subarray(0, at)), "unavailable");
  }
});

Deno.test("different damage on every replica needs neither a snapshot nor an election", async () => {
  await withColdKeys({}, async (partition, nodes, events) => {
    nodes.forEach((node, i) => [i, (i + 1) % 3].forEach((number) => flipValue(node, number)));
    await partition.write([getAll([0, 1, 2])]);
    await partition.assertWhole();
    assert(partition.leader === nodes[0] && !events.includes("replica.value_lost"));
  });
});

Deno.test("a group continues when an entry rewrites values that are damaged on all its replicas", async () => {
  for (const seed of [1, 2, 3, 4]) {
    await withColdKeys({ seed }, async (partition, nodes) => {
      nodes.forEach((node, i) => flipValue(node, i));
      // Only one replica is fast enough to get its value before the others replace theirs.
      nodes.forEach((node, i) => node.valueReadDelayMs = i === seed % 3 ? 0 : 150);
      const touches = [0, 1, 2].map((number) => partition.touch(number));
      await partition.on(nodes[0], () => touches.forEach((one) => partition.submit(nodes[0], one)));
      await partition.cluster.run(15_000);
      await partition.fill([1000]);
      await partition.assertWhole();
    });
  }
});

Deno.test("a leader that has lost a value finds the only follower that can take over", async () => {
  for (const healthy of [1, 2]) {
    await withColdKeys({}, async (partition, nodes) => {
      for (const node of [nodes[0], nodes[3 - healthy]]) {
        flipValue(node, 7);
        node.valueReadDelayMs = 100;
      }
      await partition.on(nodes[0], () => void partition.submit(nodes[0], partition.touch(7)));
      await partition.cluster.until("a handover", 5000, () => partition.leader === nodes[healthy]);
      await partition.assertWhole();
    });
  }
});

Deno.test("a value that is damaged everywhere fails only its own reads, without a repair loop", async () => {
  await withColdKeys({}, async (partition, nodes, events) => {
    for (const node of nodes) flipValue(node, 7);
    assertEquals(await readOn(partition, nodes[0], 7), "damaged");
    assertEquals((await partition.cluster.fetch(nodes[1], `/key/${keyAt(7)}`)).status, 503);
    assertEquals(await readOn(partition, nodes[0], 8), partition.model.get(keyAt(8)));
    await partition.cluster.run(20_000);
    assert(events.includes("values.unrepairable"));
    for (const node of nodes) assert(valueStats(node).damagedReads < 10);
    await partition.fill([7]);
    await partition.assertWhole();
  });
});

Deno.test("apply waits for an unreachable peer that has the only good copy", async () => {
  await withColdKeys({}, async (partition, [leader, follower, away], events) => {
    for (const node of [leader, follower]) flipValue(node, 7);
    away.crash();
    await partition.on(leader, () => void partition.submit(leader, getAll([7])));
    await partition.cluster.run(1500);
    await partition.assertWhole([away, leader, follower]);
    assert(events.includes("values.repair_delayed") && !events.includes("replica.value_lost"));
  });
});

Deno.test("apply stops waiting for a peer that stays away, and takes a snapshot", async () => {
  await withColdKeys({}, async (partition, [leader, follower, away], events) => {
    flipValue(follower, 7);
    follower.valueReadDelayMs = 100;
    away.crash();
    await partition.write([partition.touch(7)]);
    await partition.assertWhole([leader, follower]);
    assert(events.includes("replica.value_lost"));
  });
});

Deno.test("replicas that all replay entries with different damage repair each other", async () => {
  await withColdKeys({}, async (partition, nodes) => {
    await partition.write([getAll([0, 1, 2])]);
    await partition.fill([1000]);
    nodes.forEach((node, i) => flipValue(node, i));
    for (const node of nodes) node.crash();
    for (const node of nodes) partition.cluster.scheduler.schedule(0, () => node.start());
    await partition.assertWhole();
  });
});

Deno.test("compaction, a snapshot and the scrub repair the damage that they meet", async () => {
  await withColdKeys({}, async (partition, nodes) => {
    const { cluster } = partition;
    const repairs = () => nodes.reduce((sum, node) => sum + valueStats(node).repairs, 0);
    flipValue(nodes[1], 99);
    await partition.delete(range(0, 60));
    await cluster.until("a repair by compaction", 5000, () => repairs() === 1);

    await partition.checkpoint(nodes[0]);
    flipValue(nodes[0], 98);
    const { tier } = hostedOn(nodes[0])!;
    const image = tier.image();
    await partition.on(nodes[0], () => Array.fromAsync(image.chunks()));
    image.release();
    assertEquals(repairs(), 2);

    await partition.checkpoint(nodes[2]);
    flipValue(nodes[2], 97);
    await cluster.until("a repair by the scrub", 700_000, () => repairs() === 3);
    await cluster.run(3000);
    assertEquals(nodes.map((node) => valueStats(node).damagedFiles), [0, 0, 0]);
    await partition.assertWhole();
  });
});

Deno.test("a sole replica refuses a write that needs a damaged value, and continues", async () => {
  await withColdKeys({ nodes: 1 }, async (partition, [node]) => {
    flipValue(node, 7);
    const { data, replica } = hostedOn(node)!;
    const { lastIndex } = replica.core;
    const deadlineMs = node.process!.clock.monotonicMs() + 5000;
    const envelopes = [partition.touch(7), getAll([6, 7])]
      .map((command) => encodeEnvelope({ timeMs: 0, command }));
    const changes = encodeChanges([{ timeMs: 0, command: partition.touch(7) }]);
    const writes = [
      ...envelopes.map((one) => (done) => data.writes.write(one, deadlineMs, done)),
      (done) => data.writes.writeMany(changes, 1, deadlineMs, done),
    ];
    for (const write of writes) {
      const { code, outcome } = await partition.on(node, () => new Promise(write));
      assertEquals([code, outcome, replica.core.lastIndex], ["value-damaged", "none", lastIndex]);
    }
    await partition.fill([7]);
    await partition.assertWhole();
  });
});

Deno.test("a sole replica recovers although the values that its log has read are damaged", async () => {
  await withColdKeys({ nodes: 1 }, async (partition, [node], events) => {
    const { machine, replicaId } = hostedOn(node)!;
    const addresses = [7, 8, 9].map((number) => machine.store.cold!.locate(keyAt(number))!.address);
    await partition.write([partition.touch(7), partition.touch(8), getAll([9])]);
    await partition.delete([7, 9]);
    // The second start must still find the copies that the first one has used.
    for (const bit of [100, 200]) {
      node.crash();
      for (const address of addresses) {
        const path = `values/1-${replicaId}/${Math.floor(address / FILE_SPAN_BYTES)}.val`;
        if (node.disk.exists(path)) node.flipBit(path, address % FILE_SPAN_BYTES + bit);
      }
      await partition.assertWhole();
    }
    assert(events.includes("values.repaired") && !events.includes("replica.value_lost"));
    await partition.checkpoint(node);
    assertEquals(pathsOn(node, "replay/"), []);
  });
});

Deno.test("a damaged value fails only its own write of a batch, and health shows it", async () => {
  await withColdKeys({ nodes: 1 }, async (partition, [node]) => {
    flipValue(node, 7);
    const { api } = node;
    const changes = [6, 7, 8].map((number) => ({ command: partition.touch(number) }));
    const options = { forward: "forward", timeoutMs: 5000 } as const;
    const results = await partition.on(node, () => api.writeBatch(changes, options));
    assertEquals(results.map(({ ok }) => ok), [true, false, true]);
    assert(results[1].detail.includes(keyAt(7)), results[1].detail);
    assertEquals(api.ready().troubles.map(({ code }) => code), ["value-damaged"]);
    await partition.delete([7]);
    await partition.cluster.until("health", 150_000, () => api.ready().troubles === undefined);
  });
});

Deno.test("a damaged key is named in ASCII, which cannot break a Redis reply", () => {
  const value = { key: "\xc4\x8d\xc4\x8a\n", revision: 1, address: 0, length: 5 };
  const { detail, keys } = toReadFailure(new ValueReadError("damaged", "damaged", value));
  assert(detail.includes('"\\u010d\\u010a\\n"') && keys === undefined, detail);
});

Deno.test("a sole replica keeps writes in order while it verifies their values", async () => {
  await withColdKeys({ nodes: 1 }, async (partition, [node]) => {
    node.valueReadDelayMs = 100;
    await partition.write([partition.touch(7), partition.newPut(7)]);
    assertEquals(hostedOn(node)!.machine.store.get(keyAt(7))!.expiresAtMs, undefined);
  });
});
