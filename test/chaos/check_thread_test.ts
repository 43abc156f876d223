// Tests of online checking in the worker thread.

import { assertEquals } from "@std/assert";
import { CheckThread } from "../../chaos/check/check_thread.ts";
import type { RecordedCall } from "../../chaos/workloads/types.ts";

Deno.test("online checking allows a system's own lateness of expiry", async () => {
  const call = (call: number, atMs: number, kind: string, input: object, output: object) => ({
    ...{ process: 0, call, return: call + 1, atMs, doneMs: atMs + 1, kind, input },
    outcome: { type: "ok", output },
  });
  const calls = [
    call(0, 0, "lease", { f: "put", key: "t", value: 1, ttl: 2000 }, { status: 201, revision: 1 }),
    call(2, 4000, "read", { f: "get", key: "t" }, { status: 200, revision: 1, value: 1 }),
  ] as unknown as RecordedCall[];
  const thread = new CheckThread();
  try {
    for (const [lateMs, isViolated] of [[5000, false], [600, true]] as const) {
      const leases = { ttlMs: [2000], lateMs };
      const partial = {
        evidence: { calls, faults: [], elections: [] },
        settings: { keys: 1, promisesApplied: false, hasIdempotency: false, leases },
      };
      assertEquals(await thread.ask({ workload: "ttl", partial }), { isViolated });
    }
  } finally {
    thread.close();
  }
});
