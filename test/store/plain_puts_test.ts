// Tests that a transaction of plain puts has the same effect without an overlay as with one. The
// replicas of one partition may run versions that differ in this.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../src/base/levels.ts";
import { encodeEnvelope, StoreMachine } from "../../src/store/mod.ts";
import { SeededRandom } from "../sim/world/random.ts";

/** A comparison that always holds, and makes a transaction use the overlay. */
const HOLDS = { target: "exists", key: "never", exists: false };

Deno.test("plain puts replace live, expired, leased and repeated keys as the overlay does", () => {
  const random = new SeededRandom(1);
  const machines = [[], [HOLDS]].map((compares) => ({
    compares,
    machine: new StoreMachine(NEWEST_LEVEL, NEWEST_LEVEL),
  }));
  const put = (expiry) => ({
    kind: "put",
    key: `k${random.int(12)}`,
    value: random.bytes(random.int(4)),
    contentType: "a/b",
    expiry,
  });
  const drawPlain = () => put(random.pick([{ kind: "none" }, { kind: "after", ttlMs: 25 }]));
  for (let index = 1; index <= 600; index++) {
    const then = random.chance(0.2)
      ? [{ kind: "grant", key: "k0", ttlMs: 45 }, put({ kind: "lease", lease: 0 })]
      : Array.from({ length: 1 + random.int(5) }, drawPlain);
    const [direct, overlaid] = machines.map(({ compares, machine }) => {
      const command = { kind: "txn", compares, then, else: [], onFailure: "continue" };
      const entry = encodeEnvelope({ timeMs: 10 * index, command });
      return [machine.apply(index, 1, entry, true), machine.stateHash()];
    });
    assertEquals(direct, overlaid);
  }
});
