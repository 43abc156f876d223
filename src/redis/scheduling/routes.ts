// The table of reroutes: where a command goes that cannot complete in its batch. Pure.
//
// | Reason            | Destination                | Exception                                  |
// | ----------------- | -------------------------- | ------------------------------------------ |
// | `long`            | A long request             | Its submitter, if optional or brief        |
// | `cross-partition` | The cross-partition queue  | CROSSSLOT, on the cluster-mode port        |
// | `remote`          | The collection's leader    | Its submitter, if optional                 |
// | `unmet-demand`    | Its client, which gets nil | Its submitter, if optional or it has a receipt |
// | `declined`        | Its submitter              |                                            |
// | `deferred`        | Its submitter              |                                            |
//
// A command returns to its submitter without effect, and together with its owner's later commands
// (invariant: diverted-in-order).

import { ErrorReply, NULL_ARRAY } from "../../redis_data/resp/reply.ts";
import { CROSS_PARTITION } from "../errors.ts";
import type { RerouteReason } from "../speculation/speculation_error.ts";
import {
  type Attempt,
  DECLINED,
  type SpeculativeCommand,
} from "../speculation/speculative_command.ts";

/** Another way to run the command, or else the end of its attempt. */
export type Route = "long-request" | "cross-partition" | "leader" | Attempt;

const OTHER_PARTITION = new ErrorReply(`${CROSS_PARTITION}; nothing was done`);

/** `isConfined` says that the command's keys must share a partition. */
export function chooseRoute(
  reason: RerouteReason,
  command: Pick<SpeculativeCommand, "isOptional" | "isBrief" | "hasReceipt">,
  isConfined: boolean,
): Route {
  const { isOptional, isBrief, hasReceipt } = command;
  switch (reason) {
    case "long":
      return isOptional ? DECLINED : isBrief ? { kind: "returned", reason } : "long-request";
    case "cross-partition":
      return isConfined ? { ok: true, reply: OTHER_PARTITION } : "cross-partition";
    case "remote":
      return isOptional ? DECLINED : "leader";
    case "unmet-demand":
      // The demand may be that of the receipt, which says nothing about the watched keys.
      return isOptional || hasReceipt ? DECLINED : { ok: true, reply: NULL_ARRAY };
    case "declined":
    case "deferred":
      return { kind: "returned", reason };
  }
}
