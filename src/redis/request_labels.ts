// Describes Redis commands and replies in the terms of the request metrics (`node/metrics.ts`).

import type { Operation } from "../node/metrics.ts";
import { ErrorReply, type Reply } from "../redis_data/resp/reply.ts";
import type { CommandInfo } from "./commands/command_info.ts";

const OPERATIONS: ReadonlyMap<string, Operation> = new Map([
  ["scan", "scan"],
  ["keys", "scan"],
  ["del", "delete"],
  ["unlink", "delete"],
  ["flushdb", "batch"],
  ["flushall", "batch"],
]);

/** The HTTP status that means the same as an error code. Other errors are the client's mistakes. */
const STATUSES: ReadonlyMap<string, number> = new Map([
  ["MOVED", 307],
  ["NOAUTH", 401],
  ["NOPERM", 403],
  ["CLUSTERDOWN", 503],
  ["MISCONF", 503],
  ["OOM", 503],
  ["TRYAGAIN", 503],
  ["UNKNOWN", 504],
]);

/** Returns the operation as which a command counts, or undefined if it uses no keys. */
export function classifyCommand({ name, flags, mayWrite }: CommandInfo): Operation | undefined {
  const named = OPERATIONS.get(name);
  if (named !== undefined) return named;
  if (flags.includes("readonly")) return "get";
  return flags.includes("write") ? "put" : mayWrite ? "txn" : undefined;
}

export function toHttpStatus(reply: Reply): number {
  return reply instanceof ErrorReply ? STATUSES.get(reply.text.split(" ", 1)[0]) ?? 400 : 200;
}
