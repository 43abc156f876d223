// Sells tickets with `kv.transact` while nodes are killed and restarted. Every user must get exactly
// two tickets, and the index and the till must match the seats in every read.

import { assertEquals } from "@std/assert";
import { connect, PontoonError } from "../../../src/client/mod.ts";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { until } from "../../../scripts/support/wait.ts";

const KILLS = 2;
const ORDERS_PER_USER = 4;
const WAIT_MS = 120_000;

async function buy(kv, user, seat) {
  for (let attempt = 1;; attempt++) {
    try {
      return await kv.transact(async (tx) => {
        if ((await tx.list(`tickets/${user}/`)).length >= 2) return false;
        tx.set(`seat/${seat}`, user);
        tx.set(`tickets/${user}/${seat}`, seat);
        tx.increment("till");
        return true;
      }, { idempotencyKey: `order/${seat}`, timeoutMs: 20_000 });
    } catch (error) {
      const mayRepeat = error instanceof PontoonError &&
        (error.retryable || error.outcome === "unknown");
      if (!mayRepeat || attempt === 6) throw error;
    }
  }
}

/** Returns the seats of one user, according to the index and according to the records. */
function audit(kv, user) {
  return kv.transact(async (tx) => {
    const indexed = (await tx.list(`tickets/${user}/`)).map(({ value }) => value);
    return [indexed, (await tx.list(`seat/${user}-`)).map(({ key }) => key.slice("seat/".length))];
  });
}

Deno.test("the ticket shop sells exactly two tickets per user while nodes are killed", async () => {
  await using cluster = TestCluster.start({ nodes: 3, partitions: 4 });
  await cluster.ready();
  const urls = cluster.nodes.map(({ http }) => `http://${http}`);
  await using kv = await connect(urls, { timeoutMs: WAIT_MS });
  const sold: string[] = [];
  let users = 0;
  let isOpen = true;

  async function serveUsers() {
    while (isOpen) {
      // Every other user has a hash tag, so that tagged and untagged ranges are both locked.
      const user = users++ % 2 === 0 ? `u${users}` : `{u${users}}`;
      const seats = Array.from({ length: ORDERS_PER_USER }, (_, i) => `${user}-${i}`);
      const [during, ...results] = await Promise.all([
        audit(kv, user),
        ...seats.map((seat) => buy(kv, user, seat)),
      ]);
      const own = seats.filter((_, i) => results[i]);
      assertEquals(during[0], during[1]);
      assertEquals([own.length, await audit(kv, user)], [2, [own, own]], user);
      sold.push(...own);
    }
  }

  async function killNodes() {
    const moreSales = () => {
      const before = sold.length;
      return until("more tickets are sold", WAIT_MS, () => !isOpen || sold.length >= before + 4);
    };
    for (let i = 0; i < KILLS && isOpen; i++) {
      await moreSales();
      await cluster.kill(cluster.nodes[i]);
      await moreSales();
      cluster.spawn(cluster.nodes[i]);
      await cluster.ready();
    }
  }

  const tasks = [killNodes(), serveUsers(), serveUsers()];
  await Promise.allSettled(tasks.map((task) => task.finally(() => isOpen = false)));
  await Promise.all(tasks);
  const totals = await kv.transact(async (tx) => [
    (await tx.list("seat/")).length,
    (await tx.list("tickets/")).length,
    Number(await tx.get("till")),
  ]);
  assertEquals(totals, [2 * users, 2 * users, 2 * users]);
});
