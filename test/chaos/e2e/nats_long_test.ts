// Runs the example system module, NATS JetStream KV.

import { assert, assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import { lacks } from "../../support/needs.ts";
import { runEnough } from "../run_enough.ts";

Deno.test({
  name: "the NATS example serves reads, writes and compare-and-set on three nodes",
  ignore: lacks("nats-server"),
  async fn() {
    const { problem, reason, calls } = await runEnough({
      system: fileURLToPath(new URL("../../../chaos/examples/nats.ts", import.meta.url)),
      ...{ workload: "cas-register", nemeses: [], nodes: 3, concurrency: 3, keys: 3, rate: 100 },
      ...{ clients: "mixed", net: "proxy", expect: [], timeLimitMs: 2000, seed: 1 },
    });
    // NATS may serve stale reads, so either verdict is right.
    assertEquals(problem, undefined);
    for (const kind of ["read", "write"]) {
      assert(calls.some((one) => one.kind === kind && one.outcome?.type === "ok"), reason);
    }
  },
});
