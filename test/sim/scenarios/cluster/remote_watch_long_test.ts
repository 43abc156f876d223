// Tests the long polls with which a node follows the partitions of which it has no replica.

import { assertEquals } from "@std/assert";
import { INBOUND_REQUESTS_MAX } from "../../../../src/base/limits.ts";
import {
  decodeEventsResponse,
  encodeEventsRequest,
} from "../../../../src/node/peer/watch_codec.ts";
import { WHOLE_REVISION } from "../../../../src/store/mod.ts";
import { testSeed } from "../../../support/seed.ts";
import { withIdleCluster, withSdkCluster } from "../checked_cluster.ts";
import { SeededRandom } from "../../world/random.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";

Deno.test("a node forwards writes while its long polls are at their limit", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const leader = cluster.findLeader(1)!;
    const other = cluster.nodes.find((node) => node !== leader)!;
    const { hosting, nodeId } = leader.process!.running!.node;
    const body = encodeEventsRequest(1, {
      position: { revision: hosting.data(1)!.data.appliedIndex, subIndex: WHOLE_REVISION },
      filter: { kind: "key", key: "idle" },
      waitMs: 4000,
    });
    const outcomes: Record<string, number> = {};
    const poll = async () => {
      const result = await other.process!.running!.node.transport.request(nodeId, body, 5000, true);
      const isServed = result.kind === "responded" && decodeEventsResponse(result.body).ok;
      const outcome = isServed ? "served" : "rejected";
      outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
    };
    other.process!.incarnation.run(() => {
      for (let i = 0; i < INBOUND_REQUESTS_MAX + 3; i++) poll();
    });
    await cluster.run(500);
    assertEquals((await cluster.fetch(other, "/key/a", { method: "PUT", body: "v" })).status, 201);
    assertEquals(outcomes, { rejected: 3 });

    await cluster.run(4000);
    other.process!.incarnation.run(poll);
    await cluster.run(4500);
    assertEquals(outcomes, { rejected: 3, served: INBOUND_REQUESTS_MAX + 1 });
  });
});

Deno.test("watches of remote partitions stay open through a failover, and miss nothing", () =>
  withSdkCluster({ nodes: 6, partitions: 8 }, async ({ cluster, fetch, connect }) => {
    const [home, victim] = cluster.nodes;
    const texts = Array.from({ length: 60 }, () => "");
    await Promise.all(texts.map(async (_, i) => {
      const { body } = await fetch(`http://${home.name}:80/watch?prefix=user/${i}/`);
      const write = (chunk) => void (texts[i] += new TextDecoder().decode(chunk));
      body.pipeTo(new WritableStream({ write })).catch(() => {});
    }));
    await using kv = await connect();
    await sleep(11_000);
    victim.crash();
    await Promise.all(texts.map((_, i) => kv.set(`user/${i}/before`, i)));
    await sleep(13_000);
    await Promise.all(texts.map((_, i) => kv.set(`user/${i}/after`, i)));
    await sleep(1000);
    for (const [i, text] of texts.entries()) {
      const seen = text.match(/event: error|(?<="key":")[^"]*/g);
      assertEquals(seen, [`user/${i}/before`, `user/${i}/after`]);
    }
  }));

const random = new SeededRandom(testSeed());

Deno.test("many watches get each change once and resume from their cursors, beside bursts and crashes", () =>
  withSdkCluster({ nodes: 5, partitions: 6 }, async ({ cluster, fetch, connect }) => {
    const [home, ...others] = cluster.nodes;
    const watches = Array.from(
      { length: 40 },
      (_, i) => ({ prefix: `u${i}/`, text: "", keys: [] }),
    );
    const open = async (watch) => {
      const after = [...watch.text.matchAll(/^id: (.*)\n(?:.+\n)*\n/gm)].at(-1)?.[1] ?? "";
      const { body } = await fetch(
        `http://${home.name}:80/watch?prefix=${watch.prefix}&after=${after}`,
      );
      watch.stop = new AbortController();
      const write = (chunk) => void (watch.text += new TextDecoder().decode(chunk));
      body.pipeTo(new WritableStream({ write }), { signal: watch.stop.signal }).catch(() => {});
    };
    await Promise.all(watches.map(open));
    await using kv = await connect();
    for (let step = 0; step < 120; step++) {
      const watch = random.pick(watches);
      watch.keys.push(`${watch.prefix}${step}`);
      await kv.set(watch.keys.at(-1), step);
      await sleep(random.pick([0, 0, 20, 1200]));
      if (step % 10 === 0) watch.stop.abort(), await sleep(10), await open(watch);
      if (step % 40 === 15) others[step % 4].crash(), await sleep(1000), others[step % 4].start();
      if (step % 40 !== 30) continue;
      await Promise.all(Array.from({ length: 1500 }, (_, i) => kv.set(`{${step}}burst${i}`, i)));
    }
    await sleep(2000);
    for (const { text, keys } of watches) {
      assertEquals((text.match(/event: error|(?<="key":")[^"]*/g) ?? []).sort(), keys.sort());
    }
  }));

Deno.test("many idle watches outlast a trim of the history that follows a write of another key", () =>
  withSdkCluster({ nodes: 1, partitions: 2 }, async ({ cluster, fetch, connect }) => {
    const [home] = cluster.nodes;
    const texts = Array.from({ length: 40 }, () => "");
    await Promise.all(texts.map(async (_, i) => {
      const { body } = await fetch(`http://${home.name}:80/watch?prefix=user/`);
      const write = (chunk) => void (texts[i] += new TextDecoder().decode(chunk));
      body.pipeTo(new WritableStream({ write })).catch(() => {});
    }));
    await using kv = await connect();
    await sleep(2500);
    const { hosting } = home.process.running.node;
    const { store } = hosting.data(2).data;
    // From now on, the history keeps nothing that was applied before a read.
    const history = store.history.bind(store);
    store.history = () => undefined;
    await Promise.all(Array.from({ length: 20 }, (_, i) => kv.set(`other/${i}`, i)));
    store.history = history;
    await Promise.all(Array.from({ length: 6 }, (_, i) => kv.set(`user/${i}`, i)));
    await sleep(100);
    for (const text of texts) {
      assertEquals(text.match(/event: (?:put|error)/g), Array(6).fill("event: put"));
    }
  }));
