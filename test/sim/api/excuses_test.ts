// Tests which errors the simulator excuses.

import { assertEquals } from "@std/assert";
import { Excuses, RECOVERY_MS } from "./excuses.ts";

const OVERLOADED = "overloaded (503): try again";

Deno.test("a fault excuses a transient error only from its start until the recovery", () => {
  let nowMs = 0;
  const excuses = new Excuses(() => nowMs);
  excuses.noteFaults([{ atMs: 1000, kind: "crash", node: 0, downMs: 200 }], 20_000);
  const reasons = [999, 1000, 1200 + RECOVERY_MS, 1201 + RECOVERY_MS].map((atMs) => {
    nowMs = atMs;
    return excuses.explain(OVERLOADED);
  });
  assertEquals(reasons, [undefined, "a fault", "a fault", undefined]);
});

Deno.test("a disturbance excuses only the errors that it can cause", () => {
  const excuses = new Excuses(() => 0);
  excuses.note("lost responses");
  assertEquals(excuses.explain("connection: reset"), "lost responses");
  assertEquals(excuses.explain(OVERLOADED), undefined);
  excuses.note("an overloaded partition");
  assertEquals(excuses.explain(OVERLOADED), "an overloaded partition");
  assertEquals(excuses.explain("OOM command not allowed"), undefined);
});

Deno.test("on a recovered cluster, a shrunk limit excuses only its own error", () => {
  const excuses = new Excuses(() => 0, { LEASES_MAX: 1 });
  excuses.note("shrunk limits under load");
  excuses.clear();
  assertEquals(excuses.explain("too-many-leases (429): no"), "the limit that it names");
  assertEquals(excuses.explain(OVERLOADED), undefined);
});

Deno.test("an expired transaction excuses a failed cut, but not an overload", () => {
  const excuses = new Excuses(() => 0);
  excuses.note("an expired transaction", 0);
  const errors = ["unavailable (503): no consistent cut was found", OVERLOADED];
  assertEquals(errors.map((error) => excuses.explain(error)), [
    "an expired transaction",
    undefined,
  ]);
});
