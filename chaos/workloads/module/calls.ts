// Converts between the operations and the history of a workload module, and the runner's calls.

import type { HistoryEntry, Json } from "../../../checker/mod.ts";
import type { SystemNode } from "../../types.ts";
import type { Op } from "../../workload_module.ts";
import type { Call, EdgeEndpoint, RecordedCall } from "../types.ts";
import type { NodesByAddress } from "./direct_calls.ts";
import type { Target } from "./node.ts";
import type { Performed } from "./perform.ts";

/** @param finalFrom the position at which the final reads start */
export function toHistory<Input, Output>(
  calls: readonly RecordedCall[],
  finalFrom = Infinity,
): HistoryEntry<Input, Output>[] {
  return calls.map(({ process, client, input, node, call, atMs, attempts, outcome, ...rest }) => ({
    ...{ process, client, input: input as Input, node, call, calledMs: atMs, attempts },
    f: Object(input).f,
    type: outcome?.type ?? "info",
    isFinal: call >= finalFrom,
    ...outcome?.type === "ok" &&
      {
        return: rest.return,
        returnedMs: rest.doneMs,
        output: outcome.output as Output,
        ...outcome.openCall && { openCall: outcome.openCall },
      },
  }));
}

/** Returns the addresses of `node`, and of all `members`. */
export function toTarget(node: SystemNode, members: readonly SystemNode[]): Target {
  const { name, http, endpoint } = node;
  return {
    ...{ name, ...endpoint },
    ...http !== endpoint.address && { gateway: http },
    members: members.map(({ name, endpoint }) => ({ name, ...endpoint })),
  };
}

/** Returns the proxy of a client, if there is any. A client stays there, as its outbox's IDs do. */
export function chooseEdge(
  edges: readonly EdgeEndpoint[] = [],
  client = 0,
): EdgeEndpoint | undefined {
  return edges[client % edges.length];
}

/** Returns every address at which a client could reach one of `nodes`. */
export function listNodeAddresses(nodes: readonly SystemNode[]): NodesByAddress {
  return Object.fromEntries(nodes.flatMap(({ name, directHttp, endpoint: { address, ports } }) => {
    const others = Object.values(ports).map((port) => address.replace(/\d+$/, String(port)));
    return [directHttp, address, ...others].map((one) => [one, name]);
  }));
}

/** @param reads the kinds that change nothing */
export function toCall(
  input: Op,
  reads: readonly string[] | undefined,
  perform: (node: SystemNode) => Promise<Performed>,
): Call {
  return {
    kind: input.f,
    input: input as unknown as Json,
    isRead: reads?.includes(input.f) ?? false,
    async perform(session) {
      const { outcome, statements } = await perform(session.nextNode());
      session.statements.push(...statements);
      return outcome;
    },
  };
}

/** Returns copies of `reads` that each try another of the `nodes` first. */
export function onEveryNode(reads: readonly Call[], nodes: readonly SystemNode[]): Call[] {
  return reads.flatMap((read) => nodes.map((_, first) => ({ ...read, first })));
}
