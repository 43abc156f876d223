// Checks that a request with several steps reports 504 once one of its steps has taken effect.

import { assertEquals } from "@std/assert";
import { failureOf, PARTITION } from "./fake_node.ts";
import { Api } from "./harness.ts";

function rejectedWrite(partition, kind) {
  return { ok: true, partition, applied: { result: { kind }, appliedIndex: 1, replayed: false } };
}

const STEPS = {
  full: (partition) => rejectedWrite(partition, "idempotency-table-full"),
  reused: (partition) => rejectedWrite(partition, "idempotency-key-reused"),
  leaderless: () => failureOf("no-leader"),
  lost: () => failureOf("timeout", "unknown"),
  cleared: (partition) => rejectedWrite(partition, "cleared"),
};

Deno.test("a range deletion reports outcome none only if no partition may have started", async () => {
  for (const first of Object.keys(STEPS)) {
    for (const second of Object.keys(STEPS)) {
      if (first === "cleared" && second === "cleared") continue;
      const api = new Api();
      api.node.clear = (partition) =>
        Promise.resolve(STEPS[partition === PARTITION ? first : second](partition));
      const { status, json } = await api.call("DELETE", "/keys?all=true");
      const hasEffect = [first, second].some((step) => step === "cleared" || step === "lost");
      assertEquals(
        [json.outcome, status === 504],
        [hasEffect ? "unknown" : "none", hasEffect],
        `${first}, ${second}`,
      );
    }
  }
});

Deno.test("a lock request that fails to leave the queue has an unknown outcome", async () => {
  const api = new Api();
  const acquire = (document) =>
    api.call("POST", "/lock", {
      headers: { "content-type": "application/json" },
      body: new TextEncoder().encode(JSON.stringify(document)),
    });
  await acquire({ name: "l" });
  const write = api.node.write.bind(api.node);
  api.node.write = (command, ...rest) =>
    command.then[0].kind === "drop"
      ? Promise.resolve(failureOf("no-leader"))
      : write(command, ...rest);
  let response;
  acquire({ name: "l", wait: 0.1 }).then((result) => response = result);
  await api.scheduler.runUntil("the wait ends", 5000, () => response !== undefined);
  assertEquals([response.status, response.json.outcome], [504, "unknown"]);
});
