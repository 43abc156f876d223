// Converts between the key browser's state and the URL fragment, so that prefixes and keys can be
// linked.

import type { KeyFields } from "../../client/encoding/key.ts";

export interface KeysLocation {
  readonly prefix: string;
  /** Whether the order is descending. */
  readonly isLastFirst: boolean;
  /** The selected key. */
  readonly name: KeyFields | undefined;
}

const VIEW = "#keys";

/** Parses a URL fragment. Returns undefined if it refers to another tab. */
export function parseKeysLocation(hash: string): KeysLocation | undefined {
  const [view, query = ""] = hash.split("?", 2);
  if (view !== VIEW) return undefined;
  const parameters = new URLSearchParams(query);
  const [key, key64] = ["key", "key64"].map((name) => parameters.get(name) ?? undefined);
  return {
    prefix: parameters.get("prefix") ?? "",
    isLastFirst: parameters.get("order") === "last",
    name: key !== undefined ? { key } : key64 !== undefined ? { key64 } : undefined,
  };
}

export function formatKeysLocation({ prefix, isLastFirst, name }: KeysLocation): string {
  const parameters = new URLSearchParams();
  if (prefix !== "") parameters.set("prefix", prefix);
  if (isLastFirst) parameters.set("order", "last");
  if (name?.key64 !== undefined) parameters.set("key64", name.key64);
  else if (name?.key !== undefined) parameters.set("key", name.key);
  return parameters.size === 0 ? VIEW : `${VIEW}?${parameters}`;
}
