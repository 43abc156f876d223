// Tests of how probes of the leaders' applied indexes are batched by node.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { readMultiPageRequest } from "../../../src/node/peer/page_codec.ts";
import { openRequest } from "../../../src/node/peer/peer_codec.ts";
import { LeaderIndexProbe } from "../../../src/node/routing/leader_index_probe.ts";
import { createStub } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

/** Probes the partitions in one turn. This node leads 1 and 2, and node b leads the others. */
async function probeAll(partitions) {
  const clock = new VirtualClock();
  const read = createStub((_, partition) => partition);
  const request = createStub((to, body) => {
    return [to, readMultiPageRequest(openRequest(body).reader).partitions];
  });
  const remote = { kind: "remote", nodeId: "b", http: "b:1" };
  const probe = new LeaderIndexProbe({
    clock,
    router: { read },
    transport: { request, versionOf: () => NEWEST_LEVEL },
    leaders: { route: (partition) => partition <= 2 ? { kind: "local" } : remote },
  });
  const indexes = Promise.all(partitions.map((partition) => probe.fetchAppliedIndex(partition)));
  assertEquals(clock.pendingMs, [0]);
  await clock.advance();
  return { clock, probe, read, request, indexes };
}

Deno.test("a probe does not share a read that has already started", async () => {
  const { clock, probe, read } = await probeAll([1]);
  probe.fetchAppliedIndex(1);
  await clock.advance();
  assertEquals(read.open(), [1, 1]);
});
