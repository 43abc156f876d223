// Chooses the path of a command, once. Pure, apart from the commands that it evaluates.
//
// | Path         | Commands                                    | File                 |
// | ------------ | ------------------------------------------- | -------------------- |
// | `reply`      | Those without keys, such as PING            | Evaluated here       |
// | `direct`     | Those that map to store operations: GET, SET | `direct_path.ts`    |
// | `optimistic` | Those that depend on stored values: HSET, EVAL | `optimistic_path.ts` |
// | `multi-key`  | MSET, MGET and DEL beyond one batch         | `multi_key_path.ts`  |
// | `deferred`   | PUBLISH, which follows the earlier commands | `pipeline_executor.ts` |
// | `alone`      | Multi-step and blocking ones: SCAN, BLPOP   | `pipeline.ts`        |

import { READ_RECORDS_MAX } from "../../base/limits.ts";
import { Cost, replyWithinBudget, spend } from "../../redis_data/budget.ts";
import type { Reply } from "../../redis_data/resp/reply.ts";
import { executeBlocking } from "../blocking/blocking_call.ts";
import type { Call, CollectionAccess, Command, OperationPlan } from "../commands/command.ts";
import { asPlainReads } from "../commands/read_helpers.ts";
import { CROSS_PARTITION_ID } from "../keyspace/cross_partition.ts";
import { errorReply } from "../replies.ts";
import {
  fromCollectionAccess,
  fromOperationPlan,
  type SpeculativeCommand,
} from "../speculation/speculative_command.ts";
import { isWriteOnly } from "../speculation/write_only.ts";
import { checkValueSizes } from "../values.ts";
import { isPlainRead, routeKeys, toSpeculativeCommand } from "./command_speculation.ts";
import type { Item, OptimisticItem } from "./items.ts";
import { mayDivide, planWhole } from "./multi_key.ts";
import { newPendingCommand } from "./operation_batch.ts";

/** An item to queue, or a command that runs after all earlier ones and before all later ones. */
export type Plan = Item | { readonly path: "alone"; run(): Promise<Reply> };

/** Throws `CommandError`. */
export function planCommand(command: Command, call: Call): Plan {
  if ("choose" in command) {
    const { choose, ...facts } = command;
    return planCommand({ ...facts, ...choose(call) }, call);
  }
  const { alone } = command;
  if (alone !== undefined) {
    const run = catching(() => alone(call));
    return command.isBarrier ? { path: "alone", run } : { path: "deferred", run, reply: undefined };
  }
  if ("respond" in command) {
    const reply = replyWithinBudget(() => {
      spend(call.words.length * Cost.key);
      return command.respond(call);
    });
    command.after?.(call);
    return { path: "reply", reply };
  }
  if ("operations" in command) return planOperations(command.operations(call), call);
  if (command.blockingCall !== undefined) {
    const blockingCall = command.blockingCall(call);
    return { path: "alone", run: catching(() => executeBlocking(call, blockingCall)) };
  }
  if ("steps" in command) return { path: "alone", run: catching(() => command.steps(call)) };
  if ("collection" in command && isPlainRead(command)) {
    return planRead(command.collection(call), call);
  }
  const speculation = toSpeculativeCommand(command, call);
  // The executor handles a rejection, but possibly in a later turn of the event loop. An
  // unhandled rejection would end the process before that.
  if (speculation instanceof Promise) speculation.catch(() => {});
  return toOptimistic(speculation, call, command.flags.includes("readonly"));
}

function catching(run: () => Reply | Promise<Reply>): () => Promise<Reply> {
  return async () => {
    try {
      return await run();
    } catch (error) {
      return errorReply(error);
    }
  };
}

function toOptimistic(
  speculation: SpeculativeCommand | Promise<SpeculativeCommand>,
  call: Call,
  onlyReads: boolean,
  writeOnly?: OperationPlan,
): OptimisticItem {
  return { path: "optimistic", speculation, call, onlyReads, writeOnly, reply: undefined };
}

function planOperations(work: OperationPlan, call: Call): Item {
  const { context } = call;
  const fault = checkValueSizes(work, context.service.valueSizeBytesMax);
  if (fault !== undefined) return { path: "reply", reply: fault };
  const isSingle = work.operations.length === 1;
  if (isSingle && !work.reportsWallTime && work.messages === undefined) {
    return newPendingCommand(work, call);
  }
  if (work.divisible && !isSingle) {
    const whole = planWhole(call, work);
    if (whole === undefined) {
      return newPendingCommand(mayDivide(call, work) ? work : { ...work, divisible: false }, call);
    }
    return {
      path: "multi-key",
      speculation: fromOperationPlan(work),
      call,
      whole,
      reply: undefined,
    };
  }
  const speculation = fromOperationPlan(work);
  const partition = routeKeys(call, speculation.keys);
  const isDirect = work.messages === undefined && partition !== CROSS_PARTITION_ID &&
    // The response to a batch with writes lacks the offset that a node without a replica needs.
    (!isSingle || context.dispatcher.hasApplied(partition!, 0));
  if (isDirect) return newPendingCommand(work, call);
  return toOptimistic(speculation, call, false, isWriteOnly(work) ? work : undefined);
}

/** Plans a read of collections, which needs only their records unless they are large. */
function planRead(edit: CollectionAccess, call: Call): Item {
  const { client, context } = call;
  const isDirect = routeKeys(call, edit.keys) !== CROSS_PARTITION_ID &&
    edit.keys.length <= READ_RECORDS_MAX && !edit.isBulk &&
    !context.dispatcher.hasLargeCollection(client, edit.keys);
  return isDirect
    ? newPendingCommand(asPlainReads(edit, context), call)
    : toOptimistic({ ...fromCollectionAccess(edit), mayRehearse: true }, call, true);
}
