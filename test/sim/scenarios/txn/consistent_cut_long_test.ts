// Tests consistent cuts and snapshot scans. While money moves between partitions, the state at a
// cut must have the right total and must never include a write without its predecessor (invariants:
// consistent-cut, pinned-views).

import { assert, assertEquals } from "@std/assert";
import { PINNED_VIEWS_MAX, WRITE_BARRIER_MS_MAX } from "../../../../src/base/limits.ts";
import { WHOLE_REVISION } from "../../../../src/store/mod.ts";
import { add, OPTIONS, txn, withServices } from "../../drivers/service_calls.ts";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { eventsAfter } from "../../../store/events.ts";

const ACCOUNTS = Array.from({ length: 6 }, (_, i) => `account${i}`);
const OPENING = 1000;

interface Cut {
  readonly partitions: readonly { readonly partition: number; readonly applied: number }[];
}

async function call(node: SimNode, method: string, path: string, document?: unknown) {
  const init = document === undefined ? { method } : {
    method,
    headers: { "content-type": "application/json" },
    body: JSON.stringify(document),
  };
  const handler = node.process?.handler;
  if (handler === undefined) return undefined;
  const response = await handler(new Request(`http://${node.config.http}${path}`, init));
  return response.status === 200 ? await response.json() : undefined;
}

/**
 * Rebuilds the values at a cut from the watch history of each partition's most advanced replica.
 */
function valuesAt(cluster: IdleCluster, { partitions }: Cut): Map<string, number> {
  const values = new Map<string, number>();
  for (const { partition, applied } of partitions) {
    const [newest] = cluster.replicas().filter((one) => one.partition === partition)
      .sort((a, b) => b.replica.appliedIndex - a.replica.appliedIndex);
    assert(newest.kind === "data" && newest.replica.appliedIndex >= applied);
    const start = { revision: 0, subIndex: WHOLE_REVISION };
    for (const event of eventsAfter(newest.data.store, start, 1_000_000)!) {
      if (event.revision <= applied) values.set(event.key, Number(event.value));
    }
  }
  return values;
}

/** Runs each task on its node, concurrently, and waits for all of them. */
async function runConcurrently(cluster: IdleCluster, works: [SimNode, () => Promise<void>][]) {
  let open = works.length;
  for (const [node, work] of works) {
    node.process!.incarnation.run(() => void work().finally(() => open--));
  }
  await cluster.until("all tasks have finished", 60_000, () => open === 0);
}

function pause(cluster: IdleCluster, delayMs: number): Promise<void> {
  return new Promise((resolve) => cluster.scheduler.schedule(delayMs, resolve));
}

Deno.test("consistent cuts preserve the account total and the order of writes", async () => {
  await withIdleCluster({ nodes: 3, partitions: 5 }, async (cluster) => {
    const [first, second, third] = cluster.nodes;
    const opening = ACCOUNTS.map((key) => ({ op: "put", key, value: String(OPENING) }));
    assertEquals((await cluster.post(first, "/txn", { then: opening })).status, 200);
    let isOver = false;
    let transfers = 0;
    const transfer = (node: SimNode, offset: number) => async () => {
      for (let i = 0; !isOver; i++) {
        const [from, to] = [ACCOUNTS[(i + offset) % 6], ACCOUNTS[(i * 5 + offset + 1) % 6]];
        if (from === to) continue;
        const then = [{ op: "increment", key: from, by: -7 }, { op: "increment", key: to, by: 7 }];
        if (await call(node, "POST", "/txn", { then })) transfers++;
      }
    };
    let longestMs = 0;
    const step = async () => {
      for (let i = 1; !isOver; i++) {
        for (const key of ["step", "step after it"]) {
          const sentMs = cluster.scheduler.nowMs;
          await call(second, "PUT", `/key/${key}`, i);
          longestMs = Math.max(longestMs, cluster.scheduler.nowMs - sentMs);
        }
      }
    };
    const pinnedViews: Cut[] = [];
    /** Account totals seen by paginated snapshot scans. */
    const sums: number[] = [];
    const list = async () => {
      let sum = 0;
      let more = "&moment=new";
      do {
        const page = await call(first, "GET", `/keys?prefix=account&limit=2${more}`);
        if (page === undefined) return;
        for (const { value } of page.keys) sum += Number(value);
        more = page.cursor && `&moment=${page.moment}&cursor=${page.cursor}`;
        await pause(cluster, 30);
      } while (more);
      sums.push(sum);
    };
    const watch = async () => {
      while (pinnedViews.length < 12) {
        const moment = await call(third, "GET", "/cluster/moment");
        if (moment !== undefined) pinnedViews.push(moment);
        await pause(cluster, 60);
        if (pinnedViews.length % 4 === 0) await list();
      }
      isOver = true;
    };
    await runConcurrently(cluster, [
      [first, transfer(first, 0)],
      [second, transfer(second, 2)],
      [third, transfer(third, 4)],
      [second, step],
      [third, watch],
    ]);
    assert(transfers > 50, `${transfers} transfers`);
    assert(longestMs < 100, `a write took ${longestMs} ms`);
    const seen = new Set<string>();
    for (const moment of pinnedViews) {
      const values = valuesAt(cluster, moment);
      const balances = ACCOUNTS.map((key) => values.get(key) ?? 0);
      assertEquals(balances.reduce((a, b) => a + b), ACCOUNTS.length * OPENING, `${balances}`);
      const [earlier, later] = [values.get("step") ?? 0, values.get("step after it") ?? 0];
      assert(earlier === later || earlier === later + 1, `${earlier}, then ${later}`);
      seen.add(balances.join());
    }
    assert(seen.size > 6, "the cuts must differ");
    assertEquals(sums, sums.map(() => ACCOUNTS.length * OPENING));
    assert(sums.length > 1, `${sums.length} lists`);
  });
});

Deno.test("a transaction whose deadline passes during its prepares does not block cuts", async () => {
  await withIdleCluster({ nodes: 3, partitions: 4 }, async (cluster) => {
    const [node] = cluster.nodes;
    for (const one of cluster.nodes) one.slowSyncs(40, 60_000);
    const headers = { "content-type": "application/json", "pontoon-timeout-ms": "30" };
    const then = ACCOUNTS.map((key) => ({ op: "put", key, value: "1" }));
    const body = JSON.stringify({ then });
    const late = await cluster.fetch(node, "/txn", { method: "POST", headers, body });
    assertEquals(late.status, 504);
    const cut = await cluster.fetch(node, "/keys/moment", {
      method: "POST",
      headers: { ...headers, "pontoon-timeout-ms": "800" },
      body: "{}",
    });
    assertEquals(cut.status, 200);
  });
});

Deno.test("a snapshot scan continues across leader changes", async () => {
  await withIdleCluster({ nodes: 3, partitions: 4 }, async (cluster) => {
    const [first] = cluster.nodes;
    const keys = Array.from({ length: 40 }, (_, i) => `k${10 + i}`);
    const putAll = async (value: string) => {
      const operations = keys.map((key) => ({ op: "put", key, value }));
      assertEquals((await cluster.post(first, "/batch", { operations })).status, 200);
    };
    await putAll("then");
    const page = async (more: string) => {
      const response = await cluster.fetch(first, `/keys?limit=10&${more}`);
      assertEquals(response.status, 200, more);
      return await response.json();
    };
    let { keys: found, cursor, moment } = await page("moment=new");
    await putAll("now");
    const { members, routing } = cluster.view(first);
    for (const { partition, leader } of routing) {
      const to = members.find(({ nodeId }) => nodeId !== leader)!.name;
      const path = `/cluster/partitions/${partition}/transfer`;
      assertEquals((await cluster.post(first, path, { to })).status, 200);
      const node = cluster.nodes.filter(({ name }) => name === to);
      await cluster.until(`${to} leads`, 2000, () => {
        return cluster.replicas(node).some((one) =>
          one.partition === partition && one.replica.isLeader
        );
      });
    }
    while (cursor !== null) {
      const next = await page(`moment=${moment}&cursor=${cursor}`);
      found = [...found, ...next.keys];
      cursor = next.cursor;
    }
    assertEquals(found.map(({ key }: { key: string }) => key), keys);
    assertEquals(new Set(found.map(({ value }: { value: string }) => value)), new Set(["then"]));
  });
});

Deno.test("finished and released snapshot scans are unpinned on every leader", async () => {
  await withIdleCluster({ nodes: 3, partitions: 4 }, async (cluster) => {
    const operations = ["a", "b"].map((key) => ({ op: "put", key, value: "v" }));
    assertEquals((await cluster.post(cluster.nodes[0], "/batch", { operations })).status, 200);
    const call = async (i: number, path: string, method = "GET") => {
      const response = await cluster.fetch(cluster.nodes[i % 3], path, { method });
      assertEquals(response.status, 200, `${method} ${path} in round ${i}`);
      return await response.json();
    };
    const open = await call(0, "/keys?moment=new&limit=1");
    for (let i = 0; i < 2 * (PINNED_VIEWS_MAX + 1); i++) {
      const { moment, cursor } = await call(i, "/keys?moment=new&limit=1");
      if (i % 2 === 0) await call(i + 1, `/keys?moment=${moment}&cursor=${cursor}`);
      else await call(i + 1, `/keys/moment?moment=${moment}`, "DELETE");
    }
    const { keys } = await call(0, `/keys?moment=${open.moment}&cursor=${open.cursor}`);
    assertEquals(keys.length, 1, "an unfinished scan keeps its snapshot");
  });
});

Deno.test("between distant nodes, a cut under writes needs no second attempt", async () => {
  await withIdleCluster({ nodes: 3, partitions: 3 }, async (cluster) => {
    const { nodes, network, scheduler } = cluster;
    for (const from of nodes) for (const to of nodes) network.slow(from.name, to.name, 25);
    const durationsMs: number[] = [];
    const write = (key: string) => async () => {
      while (durationsMs.length < 4) await call(nodes[1], "PUT", `/key/${key}`, 1);
    };
    const cut = async () => {
      while (durationsMs.length < 4) {
        await pause(cluster, 2000);
        const sentMs = scheduler.nowMs;
        const found = await call(nodes[0], "GET", "/cluster/moment");
        durationsMs.push(found === undefined ? Infinity : scheduler.nowMs - sentMs);
      }
    };
    await runConcurrently(cluster, [
      ...ACCOUNTS.map((key): [SimNode, () => Promise<void>] => [nodes[1], write(key)]),
      [nodes[0], cut],
    ]);
    // The first cut measures the distance.
    assert(Math.max(...durationsMs.slice(1)) < WRITE_BARRIER_MS_MAX, String(durationsMs));
  });
});

Deno.test("across three regions, every node finds a cut beside transactions that all succeed", async () => {
  await withIdleCluster({ nodes: 3, partitions: 4 }, async (cluster) => {
    const { nodes, network, scheduler } = cluster;
    for (const [a, b, roundTripMs] of [["n0", "n1", 70], ["n0", "n2", 90], ["n1", "n2", 150]]) {
      network.slow(a, b, roundTripMs / 2);
      network.slow(b, a, roundTripMs / 2);
    }
    for (const node of nodes) node.reconfigure({ requestTimeoutMs: 5000 });
    await cluster.run(10_000);
    const durationsMs: number[] = [];
    let [sent, failed] = [0, 0];
    const transact = (node: SimNode) => async () => {
      while (durationsMs.length < nodes.length) {
        const then = ["a", "b"].map((stem) => ({ op: "increment", key: `${stem}${sent++}` }));
        if (await call(node, "POST", "/txn", { then }) === undefined) failed++;
      }
    };
    const cut = (node: SimNode, i: number) => async () => {
      await pause(cluster, 1000 + 5000 * i);
      const sentMs = scheduler.nowMs;
      const found = await call(node, "GET", "/cluster/moment");
      durationsMs.push(found === undefined ? Infinity : scheduler.nowMs - sentMs);
    };
    await runConcurrently(
      cluster,
      nodes.flatMap((node, i) =>
        [cut(node, i), transact(node), transact(node), transact(node)].map((work) => [node, work])
      ),
    );
    // The manual promises a pause of about five round trips.
    assert(Math.max(...durationsMs) < 7 * 150, String(durationsMs));
    assertEquals(failed, 0);
  });
});

Deno.test("cuts resume as soon as a leader that hung during one is back", async () => {
  await withIdleCluster({ nodes: 1, partitions: 2 }, async (cluster) => {
    const [node] = cluster.nodes;
    const { incarnation } = node.process;
    // The cut waits for this write, so its barriers are up when the process stops.
    node.slowSyncs(50, 100);
    incarnation.run(() => void call(node, "PUT", "/key/a", 1));
    await cluster.run(2);
    incarnation.run(() => void call(node, "GET", "/cluster/moment"));
    await cluster.run(2);
    incarnation.pause();
    await cluster.run(20_000);
    incarnation.resume();
    await cluster.run(2000);
    assertEquals((await cluster.fetch(node, "/cluster/moment")).status, 200);
  });
});

Deno.test("a write whose deadline passes during a cut is rejected in time and never applied", () =>
  withServices({ nodes: 1, partitions: 2 }, async ({ cluster, apis: [api], sleep, timed }) => {
    // The cut waits for this slow write, and keeps its barrier up meanwhile.
    cluster.nodes[0].slowSyncs(100, 100);
    const slow = api.write(txn([add("a", 1)]), undefined, OPTIONS);
    await sleep(2);
    const cut = api.takeConsistentCut(OPTIONS);
    await sleep(2);
    const [hasty, patient] = await Promise.all([
      timed(api.write(txn([add("a", 10)]), undefined, { ...OPTIONS, timeoutMs: 10 })),
      api.write(txn([add("a", 100)]), undefined, OPTIONS),
    ]);
    assertEquals([hasty.code, hasty.outcome], ["unavailable", "none"]);
    assert(hasty.ms < 20, `the rejection took ${hasty.ms} ms`);
    assertEquals([(await slow).ok, (await cut).ok, patient.ok], [true, true, true]);
    assertEquals((await api.read("a", OPTIONS)).record.value, "101");
  }));
