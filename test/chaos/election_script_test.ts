// Tests of the inference of a leader from traffic, and of elections that proceed round by round.

import { assertEquals } from "@std/assert";
import { ElectionScript } from "../../chaos/nemeses/election_script.ts";
import { findHub } from "../../chaos/nemeses/inferred_leader.ts";

Deno.test("only the centre of a star is taken for the leader", () => {
  const findAmong = (...bytes) =>
    findHub(
      [["n1", "n2"], ["n1", "n3"], ["n2", "n3"]].slice(0, bytes.length)
        .map((pair, i) => ({ pair, bytes: bytes[i] })),
    );
  assertEquals([findAmong(900, 70, 0), findAmong(5000, 60, 4000)], ["n1", "n2"]);
  // No leader, no traffic, a node that is cut off, and two nodes.
  const others = [findAmong(900, 800, 700), findAmong(0, 0, 0), findAmong(900, 0, 0), findAmong(9)];
  assertEquals(others, Array(4).fill(undefined));
});

/**
 * Runs an election in which each message is sent `afterMs` after the last one was delivered, on a
 * connection that `by` has opened. Returns the result and the messages that were delivered.
 */
async function elect(isInferred, messages) {
  const nodes = ["n1", "n2", "n3"].map((name) => ({ name }));
  const delivered = [];
  let sinceMs = performance.now();
  const listSent = () => {
    const { afterMs = 0 } = messages[delivered.length] ?? {};
    return messages.slice(0, delivered.length + Number(performance.now() >= sinceMs + afterMs));
  };
  const links = {
    net: "proxy",
    counters: ([{ from }]) => ({ heldBytes: listSent().filter(({ by }) => by === from).length }),
    set(_, effect) {
      if (effect?.kind !== "hold" || listSent().length === delivered.length) return;
      delivered.push(messages[delivered.length].type);
      sinceMs = performance.now();
    },
  };
  const status = () => [{ leader: listSent().find(({ type }) => type === "append")?.by }];
  const arena = { system: { nodes, links, status }, stopped: () => false };
  const victory = await new ElectionScript(arena, nodes[0], isInferred).electUnheardLeader();
  return { winner: victory.winner.name, delivered };
}

const campaign = (by, afterMs, reply) => [{ by, type: "request", afterMs }, { by, type: reply }];

Deno.test("a winner is cut off before its first append, whether or not it reports itself", async () => {
  const messages = [...campaign("n3", 400, "vote"), { by: "n3", type: "append" }];
  for (const result of await Promise.all([elect(false, messages), elect(true, messages)])) {
    assertEquals(result, { winner: "n3", delivered: ["request", "vote"] });
  }
});

Deno.test("the campaign after a failed one is not taken for the append of a winner", async () => {
  const messages = [...campaign("n3", 400, "refusal"), ...campaign("n2", 500, "vote")];
  assertEquals(await elect(true, [...messages, { by: "n2", type: "append" }]), {
    winner: "n2",
    delivered: ["request", "refusal", "request", "vote"],
  });
});

Deno.test("a reported winner may need more rounds, as with pre-votes", async () => {
  const messages = [...campaign("n2", 50, "pre-vote"), ...campaign("n2", 0, "vote")];
  const { delivered } = await elect(false, [...messages, { by: "n2", type: "append" }]);
  assertEquals(delivered, ["request", "pre-vote", "request", "vote"]);
});
