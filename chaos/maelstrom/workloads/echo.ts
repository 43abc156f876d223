// Maelstrom's `echo` workload: a node must return the payload that it received.

import { draw } from "../../base/random.ts";
import type { WorkloadDefinition } from "../../workloads/types.ts";
import { inputValue, rpcCall } from "../calls.ts";
import { canonicalJson } from "../json.ts";

export const echo: WorkloadDefinition = {
  name: "echo",
  summary: "nodes echo each request's payload",
  needs: ["messages"],
  kinds: ["echo"],
  start({ random }) {
    return {
      next() {
        const text = `Please echo ${draw(random, 128)}`;
        return rpcCall({
          value: text,
          body: { type: "echo", echo: text },
          expected: `"echo": "${text}"`,
          read: ({ echo }) => echo,
        });
      },
      after: () => [],
      conclude({ calls }) {
        const violations = calls.flatMap((call) => {
          const { node, outcome } = call;
          const sent = canonicalJson(inputValue(call));
          if (outcome?.type !== "ok" || canonicalJson(outcome.output) === sent) return [];
          const message = `${node} received ${sent} but returned ${canonicalJson(outcome.output)}`;
          return [{ message, calls: [call.call] }];
        });
        return { violations, holds: "every response echoes its request", figures: [] };
      },
    };
  },
};
