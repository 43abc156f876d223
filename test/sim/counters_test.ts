// Tests exactly-once increments. Several clients increment the same keys, directly and in
// transactions, and retry with idempotency keys while the leader is killed repeatedly.

import { assert, assertEquals } from "@std/assert";
import { Level } from "../../src/base/levels.ts";
import { testSeed } from "../support/seed.ts";
import { type IdleCluster, withCluster, withIdleCluster } from "./idle_cluster.ts";

const CLIENTS = 6;
const INCREMENTS = 60;
const KILLS = 6;
const ATTEMPT_MS = 1500;

/**
 * Sends one request and returns its status, or undefined if the node is down or does not respond.
 */
function attempt(
  cluster: IdleCluster,
  place: number,
  path: string,
  init: RequestInit,
): Promise<number | undefined> {
  const { promise, resolve } = Promise.withResolvers<number | undefined>();
  const { life, config } = cluster.nodes[place % cluster.nodes.length];
  cluster.scheduler.schedule(
    life?.handler === undefined ? 20 : ATTEMPT_MS,
    () => resolve(undefined),
  );
  life?.incarnation.run(async () => {
    const response = await life.handler?.(new Request(`http://${config.http}${path}`, init));
    resolve(response?.status);
  });
  return promise;
}

async function client(cluster: IdleCluster, id: number): Promise<void> {
  const both = { then: ["{c}x", "{c}y"].map((key) => ({ op: "increment", key })) };
  for (let i = 0; i < INCREMENTS; i++) {
    const alone = i % 2 === 0;
    const init = {
      method: "POST",
      headers: { "content-type": "application/json", "idempotency-key": `${id}/${i}` },
      body: alone ? "{}" : JSON.stringify(both),
    };
    const path = alone ? "/key/%7Bc%7Dalone/increment" : "/txn";
    for (let place = id;; place++) {
      const status = await attempt(cluster, place, path, init);
      if (status === 200) break;
      assert(status === undefined || status >= 500, `${path}: ${status}`);
    }
  }
}

Deno.test("no increment is lost or applied twice while leaders are killed", async () => {
  const seed = testSeed() % 1e6;
  await withIdleCluster({ nodes: 3, partitions: 1, seed }, async (cluster) => {
    let left = CLIENTS;
    const clients = Array.from({ length: CLIENTS }, (_, id) => client(cluster, id));
    for (const one of clients) one.then(() => left--, (error) => cluster.failures.push(`${error}`));
    let kills = 0;
    while (kills < KILLS && left > 0) {
      await cluster.run(30);
      const leader = cluster.nodes.find((node) =>
        cluster.replicas([node]).some(({ kind, replica }) => kind === "data" && replica.isLeader)
      );
      if (leader === undefined) continue;
      leader.crash();
      kills++;
      await cluster.run(40);
      leader.start();
    }
    assert(kills >= 3, `only ${kills} kills while clients were running (seed ${seed})`);
    await cluster.until(
      `every increment has completed (seed ${seed})`,
      120_000,
      () => left === 0 || cluster.failures.length > 0,
    );
    const value = async (key: string) =>
      await (await cluster.fetch(cluster.nodes[0], `/key/%7Bc%7D${key}?raw`)).text();
    const half = CLIENTS * Math.floor(INCREMENTS / 2);
    const values = [await value("alone"), await value("x"), await value("y")];
    assertEquals(values, [`${CLIENTS * INCREMENTS - half}`, `${half}`, `${half}`], `seed ${seed}`);
  });
});

Deno.test("counters, locks and range deletion fail with feature-level below their level", async () => {
  await withCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const older = { oldest: 1, newest: Level.Levels };
    for (const node of cluster.nodes) Object.assign(node.config, { protocol: older });
    cluster.start();
    await cluster.settle();
    for (const node of cluster.nodes) {
      const { status, json } = await cluster.post(node, "/key/n/increment", {});
      assertEquals([status, json.code, json.retryable], [409, "feature-level", false]);
      const lock = await cluster.post(node, "/lock", { name: "l" });
      assertEquals([lock.status, lock.json.code], [409, "feature-level"]);
      const clear = await cluster.fetch(node, "/keys?prefix=", { method: "DELETE" });
      assertEquals(clear.status, 409);
      const plain = { then: [{ op: "put", key: "a", value: "1" }], onFailure: "continue" };
      assertEquals((await cluster.post(node, "/txn", plain)).status, 200);
    }
  });
});
