// Tests that a transaction of plain puts has the same effect without an overlay as with one. The
// replicas of one partition may run versions that differ in this.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../src/base/levels.ts";
import { encodeEnvelope, StoreMachine, txnLimits } from "../../src/store/mod.ts";
import { joinMembers } from "../../src/store/txn/batch.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { scale } from "../support/scale.ts";

/** A comparison that always holds, and makes a transaction use the overlay. */
const HOLDS = { target: "exists", key: "never", exists: false };

/** Returns the commands that commit a transaction: directly, or in two phases, or in a batch. */
function toCommands(txn, style, number) {
  if (style === "direct") return [txn];
  const attempt = { node: "n1", boot: 1, number };
  const allowance = { workSizeBytes: 0, answerSizeBytes: 0 };
  const part = { txn: { ...txn, limits: txnLimits() } };
  const parts = [part, { txn: { ...part.txn, compares: [] } }];
  const fields = style === "alone" ? part : joinMembers(parts, txnLimits());
  return [
    { kind: "prepare", attempt, participants: [1, 2], allowance, ticket: number, ...fields },
    { kind: "settle", attempt, commits: true },
  ];
}

Deno.test("plain puts replace live, expired, leased and repeated keys as the overlay does", () => {
  const random = new SeededRandom(1);
  const machines = [[], [HOLDS]].map((compares) => ({
    compares,
    index: 0,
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
  for (let round = 1; round <= scale(60, 900); round++) {
    const isGrant = random.chance(0.1);
    const then = isGrant
      ? [{ kind: "grant", key: "k0", ttlMs: 45 }, put({ kind: "lease", lease: 0 })]
      : Array.from({ length: 1 + random.int(5) }, drawPlain);
    const style = isGrant ? "direct" : random.pick(["direct", "alone", "batch"]);
    const [direct, overlaid] = machines.map((one) => {
      const txn = { kind: "txn", compares: one.compares, then, else: [], onFailure: "continue" };
      const results = toCommands(txn, style, round).map((command, i) => {
        const entry = encodeEnvelope({ timeMs: 10 * round + 3 * i, command });
        return one.machine.apply(++one.index, 1, entry, true);
      });
      return [results, one.machine.stateHash()];
    });
    assertEquals(direct, overlaid);
  }
});
