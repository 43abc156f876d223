// Checks which operations of a batch may run concurrently.

import { assertEquals } from "@std/assert";
import { assignRounds, planRounds } from "../../src/client/batch_order.ts";

const OPERATIONS = {
  g: { op: "get" },
  p: { op: "put" },
  d: { op: "delete" },
  c: { op: "put", ifRevision: 0 },
};

/** Each letter is an operation on the key of the same position: get, put, delete or conditional. */
const schedule = (plan, letters, keys = "k".repeat(letters.length)) =>
  plan([...letters].map((letter) => OPERATIONS[letter]), [...keys]);

Deno.test("two writes share a round only if they and the next write are unconditional", () => {
  const cases = {
    pp: "01",
    pdp: "001",
    ppg: "012",
    ppc: "012",
    cpp: "012",
    pcp: "012",
    pgp: "012",
    gpp: "012",
    ggp: "001",
  };
  for (const [letters, rounds] of Object.entries(cases)) {
    assertEquals(schedule(assignRounds, letters).join(""), rounds, letters);
  }
});

Deno.test("each key has its own rounds", () => {
  assertEquals(schedule(assignRounds, "pgc", "abc"), [0, 0, 0]);
  assertEquals(schedule(assignRounds, "ppgpgp", "ababba"), [0, 0, 1, 1, 2, 2]);
});

Deno.test("reads of a key share a call until a write of that key comes between them", () => {
  assertEquals(schedule(planRounds, "ggpgg"), [[[0, 1]], [[2]], [[3, 4]]]);
  assertEquals(schedule(planRounds, "gpggp", "ababc"), [[[0, 2], [1], [4]], [[3]]]);
  assertEquals(schedule(planRounds, "ppp"), [[[0], [1]], [[2]]]);
  assertEquals(schedule(planRounds, ""), []);
});
