// Tests `checkApplied` on several keys. Applied positions are per key, so rescaling may make one
// process's calls on different keys overlap. That must not be reported as a malformed history.

import { assertEquals } from "@std/assert";
import { checkApplied, kv, type Operation } from "../mod.ts";
import { randomFrom } from "./random_history.ts";

/** Generates a linearizable history of puts by four processes on two keys. */
function history(seed: number): Operation[] {
  const random = randomFrom(seed);
  const drawn: { process: number; call: number; effect: number; end: number; key: string }[] = [];
  for (let process = 0; process < 4; process++) {
    let now = random();
    for (let i = 0; i < 8; i++) {
      const call = now;
      const effect = call + random() * 3;
      const end = effect + random() * 3;
      drawn.push({ process, call, effect, end, key: random() < 0.5 ? "a" : "b" });
      now = end + random() * 0.1;
    }
  }
  const revisions = new Map<string, number>();
  const operations: Operation[] = [];
  for (const { process, call, end, key } of drawn.toSorted((x, y) => x.effect - y.effect)) {
    const revision = (revisions.get(key) ?? 0) + 1;
    revisions.set(key, revision);
    operations.push({
      process,
      call,
      return: end,
      input: { f: "put", key, value: `${process}-${call}` },
      output: { status: revision === 1 ? 201 : 200, revision },
      applied: revision,
      partition: key,
    });
  }
  return operations;
}

Deno.test("checkApplied() accepts processes that alternate between keys", () => {
  for (let seed = 1; seed <= 200; seed++) {
    assertEquals(checkApplied(history(seed), kv()).verdict, "linearizable", `seed ${seed}`);
  }
});
