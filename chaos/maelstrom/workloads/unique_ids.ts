// Maelstrom's `unique-ids` workload: no ID may be generated twice. An ID can be any JSON value.

import type { Violation, WorkloadDefinition } from "../../workloads/types.ts";
import { rpcCall } from "../calls.ts";
import { canonicalJson } from "../json.ts";

export const uniqueIds: WorkloadDefinition = {
  name: "unique-ids",
  summary: "nodes generate globally unique IDs",
  needs: ["messages"],
  kinds: ["generate"],
  start: () => ({
    next: () =>
      rpcCall({
        body: { type: "generate" },
        expected: '"id": …',
        read: ({ id }) => id,
      }),
    after: () => [],
    conclude({ calls }) {
      const first = new Map<string, typeof calls[number]>();
      const violations: Violation[] = [];
      for (const call of calls) {
        if (call.outcome?.type !== "ok") continue;
        const id = canonicalJson(call.outcome.output);
        const before = first.get(id);
        if (before === undefined) first.set(id, call);
        else {
          const who = before.node === call.node
            ? `${call.node} generated it twice`
            : `${before.node} and ${call.node} both generated it`;
          violations.push({
            anomaly: "duplicated ID",
            message: `the id ${id} is not unique: ${who}`,
            calls: [before.call, call.call],
          });
        }
      }
      const holds = `${first.size.toLocaleString("en")} ids, each unique`;
      return { violations, holds, figures: [] };
    },
  }),
};
