// Tests of the backlog's index on a real Raft core. `bursts_long_test.ts` has whole clusters.

import { assertEquals } from "@std/assert";
import { WriteBacklog } from "../../../src/node/serving/write_backlog.ts";
import { encodeEnvelope } from "../../../src/store/mod.ts";
import { Cluster } from "../../raft/harness.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

function encodeDelete(key) {
  const idempotency = { kind: "key", key, fingerprint: new Uint8Array(16) };
  return encodeEnvelope({ timeMs: 0, command: { kind: "delete", key }, idempotency });
}

for (const isDeposed of [false, true]) {
  const name = isDeposed
    ? "a tick indexes nothing if a new leader has truncated the log since the replica's last turn"
    : "a tick indexes the writes that have waited a second";
  Deno.test(name, () => {
    const cluster = new Cluster([1, 2, 3]);
    const { raw: core } = cluster.elect(1);
    const clock = new VirtualClock();
    const backlog = new WriteBacklog({ clock, replica: { appliedIndex: core.committed, core } });
    cluster.isolate(1);
    for (const key of "abcde") core.propose(encodeDelete(key));
    backlog.tick();
    clock.nowMs += 1000;
    if (isDeposed) {
      cluster.elect(2);
      cluster.heal();
      cluster.tick(2);
    }
    backlog.tick();
    assertEquals(backlog.isEmpty, isDeposed);
  });
}
