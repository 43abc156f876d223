// Short, human-readable descriptions of a call's input and output.

import type { RecordedCall } from "../workloads/types.ts";

const FIELD_CHARACTERS_MAX = 24;

/** Formats an input, for example `{"f":"put","key":"k1","value":3}` as `put k1 = 3`. */
export function shortInput(input: unknown): string {
  const { f, key, value, set, ifMatch, ifNoneMatch, ttl, ...others } = Object(input);
  if (f === "txn") return "txn";
  const parts = [String(f)];
  if (set !== undefined) parts.push(String(set));
  if (key !== undefined) parts.push(String(key));
  if (value !== undefined) {
    parts.push(key === undefined ? String(value) : `= ${JSON.stringify(value)}`);
  }
  if (ifMatch !== undefined) parts.push(`if @${ifMatch}`);
  if (ifNoneMatch !== undefined) parts.push("if absent");
  if (ttl !== undefined) parts.push(`for ${ttl} ms`);
  for (const [name, field] of Object.entries(others)) {
    const isShort = typeof field !== "object" && String(field).length <= FIELD_CHARACTERS_MAX;
    if (isShort && name !== "group") parts.push(`${name}=${field}`);
  }
  return parts.join(" ");
}

export function shortOutput(call: RecordedCall): string {
  const { outcome } = call;
  if (outcome === undefined) return "no response";
  if (outcome.type !== "ok") return outcome.error;
  const { output } = outcome;
  if (output === null) return call.isRead ? "null" : "done";
  const text = typeof output === "object" && !Array.isArray(output)
    ? Object.entries(output as Record<string, unknown>).filter(([name]) => name !== "results")
      .map(([name, value]) => `${name} ${JSON.stringify(value)}`).join(", ")
    : JSON.stringify(output);
  return text.length > 90 ? `${text.slice(0, 89)}…` : text;
}
