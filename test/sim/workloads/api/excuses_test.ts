// Tests which errors the simulator excuses.

import { assertEquals } from "@std/assert";
import { largeTest } from "../../../support/scale.ts";
import { withIdleCluster } from "../../idle_cluster.ts";
import { Injector } from "../../faults/injector.ts";
import { FAILOVER_MS } from "../../faults/outages.ts";
import { Trace } from "../../world/trace.ts";
import { Excuses } from "./excuses.ts";

const OVERLOADED = "overloaded (503): try again";

function withExcuses(body, limits = {}, partitions = 1) {
  return withIdleCluster(
    { nodes: 3, partitions, gathersLeaders: false },
    async ({ scheduler, network, nodes }) => {
      const injector = new Injector({ scheduler, network, nodes, trace: new Trace(false) });
      const excuses = new Excuses({ network, nodes, injector }, limits);
      excuses.clear();
      scheduler.afterEvent = () => excuses.observe();
      /** Returns the nodes whose clients have an excuse after `ms`, and "any" for other clients. */
      const listExcused = async (ms) => {
        await scheduler.runFor(ms);
        return [...nodes, undefined].filter((node) => excuses.explain(OVERLOADED, { node }))
          .map((node) => node?.name ?? "any").join();
      };
      await body({ excuses, injector, listExcused, nodes });
    },
  );
}

largeTest(
  "after the failover, a fault excuses only the clients that reach no majority",
  () =>
    withExcuses(async ({ injector, listExcused }) => {
      const lasting = { atMs: 0, durationMs: 60_000 };
      const everyone = "n0,n1,n2,any";
      assertEquals(await listExcused(0), "");
      injector.inject({ ...lasting, kind: "refuse", from: 0, to: 1 });
      assertEquals([await listExcused(100), await listExcused(3 * FAILOVER_MS)], [everyone, ""]);
      injector.inject({ ...lasting, kind: "isolate", node: 0, lost: "both" });
      assertEquals([await listExcused(100), await listExcused(3 * FAILOVER_MS)], [everyone, "n0"]);
      injector.inject({ ...lasting, kind: "pause", node: 1 });
      assertEquals(await listExcused(4 * FAILOVER_MS), everyone);
      injector.heal(undefined);
      assertEquals(await listExcused(4 * FAILOVER_MS), "");
    }),
);

largeTest(
  "a crash excuses only the partitions that the node led, and requests for several",
  () =>
    withExcuses(
      async ({ excuses, injector, listExcused, nodes }) => {
        const { api } = nodes[0];
        const keys = [..."abcdefgh"].flatMap((key, i) => [key, `key${i}`]);
        const led = keys.filter((key) => api.leads(api.partitionOf(key)));
        const isExcused = (keys) =>
          excuses.explain(OVERLOADED, { node: nodes[1], keys }) !== undefined;
        injector.inject({ atMs: 0, kind: "crash", node: 0, downMs: 60_000 });
        await listExcused(100);
        assertEquals([led.length > 0, led.length < keys.length], [true, true]);
        assertEquals(keys.filter((key) => isExcused([key])), led);
        assertEquals(isExcused(keys.filter((key) => !led.includes(key))), true);
      },
      {},
      8,
    ),
);

largeTest(
  "the outage of a partition excuses a transaction's lock in another partition",
  () =>
    withExcuses(
      async ({ excuses, injector, listExcused, nodes }) => {
        const { api } = nodes[0];
        const key = [..."abcdefghijklmnop"].find((key) => !api.leads(api.partitionOf(key)));
        const locked = "busy (503): a cross-partition transaction has locked the key";
        const explain = (message) => excuses.explain(message, { node: nodes[1], keys: [key] });
        assertEquals(explain(locked), undefined);
        injector.inject({ atMs: 0, kind: "crash", node: 0, downMs: 60_000 });
        await listExcused(100);
        assertEquals([explain(locked), explain(OVERLOADED)], ["a fault", undefined]);
        await listExcused(3 * FAILOVER_MS);
        assertEquals(explain(locked), undefined);
      },
      {},
      8,
    ),
);

Deno.test("a disturbance excuses only the errors that it can cause, until it has ended", () =>
  withExcuses(async ({ excuses, listExcused }) => {
    const explain = () =>
      ["connection: reset", OVERLOADED, "OOM command not allowed", "too-many-leases (429): no"]
        .map((message) => excuses.explain(message, { elapsedMs: 0 }));
    const limit = "the limit that it names";
    excuses.note("lost responses");
    assertEquals(explain(), ["lost responses", undefined, undefined, limit]);
    excuses.end("lost responses");
    await listExcused(FAILOVER_MS + 1);
    assertEquals(explain(), [undefined, undefined, undefined, limit]);
  }, { LEASES_MAX: 1 }));

largeTest(
  "a dropped history explains only the loss of a cursor that is older",
  () =>
    withExcuses(async ({ excuses, listExcused }) => {
      const cause = "dropped histories or raised revisions";
      excuses.note(cause, 0);
      await listExcused(10_000);
      const explain = (cursorAgeMs) => excuses.explain("history-gone (410)", { cursorAgeMs });
      assertEquals([explain(10_000), explain(5000)], [cause, undefined]);
    }),
);

Deno.test("a shrunk limit explains its error after the SDK has retried it", () =>
  withExcuses(({ excuses }) => {
    const message =
      "deadline (0): Deadline exceeded: 4 attempts, last error: too-many-leases (429)";
    assertEquals(excuses.explain(message), "the limit that it names");
  }, { LEASES_MAX: 1 }));
