// Converts replies to JSON values that are equal for Pontoon and for Redis.

import { type ParsedReply, ServerError } from "../../src/redis_data/resp/reply_parser.ts";

/**
 * Reports whether an XINFO field describes Redis's radix tree, whose size depends on the stream's
 * history and is not compared.
 */
function isRadixTreeField(name: unknown): boolean {
  return typeof name === "string" && name.startsWith("radix-tree-");
}

export function plain(reply: ParsedReply): unknown {
  if (reply instanceof ServerError) return `error: ${reply.message}`;
  if (reply instanceof Map) {
    return [...reply].map(([key, value]) => [plain(key), isRadixTreeField(key) ? 0 : plain(value)]);
  }
  if (reply instanceof Set) return [...reply].map(plain);
  // Timestamps are masked because the fake node's clock does not advance.
  if (typeof reply === "number" && reply > 1e12) return 0;
  return Array.isArray(reply)
    ? reply.map((one, i) => isRadixTreeField(reply[i - 1]) ? 0 : plain(one))
    : reply;
}

/** Sorts a reply recursively, for commands whose order is unspecified. */
export function ordered(reply: unknown): unknown {
  if (!Array.isArray(reply)) return reply;
  return reply.map((one) => JSON.stringify(ordered(one))).sort();
}
