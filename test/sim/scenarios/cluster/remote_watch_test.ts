// Tests the long polls with which a node follows the partitions of which it has no replica.

import { assertEquals } from "@std/assert";
import { INBOUND_REQUESTS_MAX } from "../../../../src/base/limits.ts";
import {
  decodeEventsResponse,
  encodeEventsRequest,
} from "../../../../src/node/peer/watch_codec.ts";
import { WHOLE_REVISION } from "../../../../src/store/mod.ts";
import { withIdleCluster } from "../../idle_cluster.ts";
import { sleep, withSdkCluster } from "../../sdk_cluster.ts";

Deno.test("a node forwards writes while its long polls are at their limit", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const leader = cluster.nodes.find(({ name }) => cluster.leaderCounts()[name] === 1)!;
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
