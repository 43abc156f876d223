// Tests function libraries that many clients change through all nodes.

import { assertEquals, assertLess } from "@std/assert";
import { LIBRARIES_KEY } from "../../../../src/base/library_keys.ts";
import { settle, withRedisCluster } from "./placement.ts";
import { range } from "../../../support/arrays.ts";

const toCode = (library, name = library) =>
  `#!lua name=${library}\nredis.register_function('${name}', function() return '${library}' end)`;

Deno.test("200 workers load libraries together", () =>
  withRedisCluster(
    { nodes: 5, partitions: 2 },
    async ({ cluster, connect, countPeerBytes, dial }) => {
      await using kv = await connect();
      const workers = await Promise.all(range(200).map((i) => dial(cluster.nodes[i % 5])));
      const callAll = (toWords) =>
        Promise.all(workers.map((worker, i) => settle(worker.call(...toWords(i)))));
      const code = `${toCode("queue")} --${range(2000).map(() => Math.random())}`;
      const listRecords = () => Array.fromAsync(kv.list({ prefix: LIBRARIES_KEY }));

      const before = countPeerBytes();
      const loadQueue = () => callAll(() => ["FUNCTION", "LOAD", "REPLACE", code]);
      assertEquals(new Set(await loadQueue()), new Set(["queue"]));
      assertLess(countPeerBytes() - before, workers.length * code.length / 4);
      const stored = await listRecords();
      await loadQueue();
      assertEquals(await listRecords(), stored);

      // Two libraries, sent to different nodes, compete for each function's name.
      const replies = await callAll((i) => ["FUNCTION", "LOAD", toCode(`l${i}`, `f${i >> 1}`)]);
      assertEquals(
        await callAll((i) => ["FCALL", `f${i >> 1}`, 0]),
        replies.filter((reply) => reply !== "ERR").flatMap((winner) => [winner, winner]),
      );
      assertEquals((await listRecords()).length, 101);
    },
  ));
