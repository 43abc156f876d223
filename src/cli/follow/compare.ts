// Compares one collection of two clusters through the SDK.

import { createHash } from "node:crypto";
import { latin1FromBytes } from "../../base/bytes.ts";
import { type Key, type Kv, PontoonError } from "../../client/mod.ts";

/** Clients of both clusters. */
export interface Clients {
  readonly source: Kv;
  readonly target: Kv;
  readonly signal: AbortSignal;
}

/** Returns whether a collection has the same items in both clusters, or is absent from both. */
export async function isSameCollection(clients: Clients, key: Key): Promise<boolean> {
  const { source, target, signal } = clients;
  const hashItems = async (kv: Kv) => {
    const hash = createHash("sha256");
    for await (const page of kv.items<unknown>(key, { json: "text", signal })) {
      hash.update(`${page.contentType}\n${toText(page.value)}\n`);
    }
    return hash.digest("hex");
  };
  try {
    const [expected, found] = await Promise.all([hashItems(source), hashItems(target)]);
    return expected === found;
  } catch (error) {
    // A list has changed between two pages.
    if (error instanceof PontoonError && error.code === "condition-failed") return false;
    throw error;
  }
}

function toText(value: unknown): string {
  return value instanceof Uint8Array ? latin1FromBytes(value) : String(value);
}
