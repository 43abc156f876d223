// Tests the staggering of checkpoints.

import { assert, assertEquals } from "@std/assert";
import { CheckpointGate } from "../../../../src/node/hosting/tiering/checkpoint_gate.ts";

const IGNORE = () => {};

Deno.test("checkpoints run together up to the size limit, and a larger one runs alone", () => {
  const gate = new CheckpointGate(100);
  const ends = [gate.tryEnter(60, IGNORE), gate.tryEnter(40, IGNORE)];
  assertEquals(gate.tryEnter(1, IGNORE), undefined);
  for (const end of ends) end();
  assert(gate.tryEnter(500, IGNORE));
  assertEquals(gate.tryEnter(1, IGNORE), undefined);
});

Deno.test("refused checkpoints are woken once and in order, and are not overtaken", () => {
  const gate = new CheckpointGate(100);
  const woken = [];
  const [large, small] = ["large", "small"].map((name) => () => woken.push(name));
  const end = gate.tryEnter(10, IGNORE);
  for (let turn = 0; turn < 2; turn++) {
    assertEquals([gate.tryEnter(95, large), gate.tryEnter(5, small)], [undefined, undefined]);
  }
  end();
  assertEquals(woken, ["large", "small"]);
  assert(gate.tryEnter(95, large) && gate.tryEnter(5, small));
});
