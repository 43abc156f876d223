// Result types for meta group commands.

import type { LogIndex } from "../base/ids.ts";
import type { ClusterMap } from "./map.ts";

/** Reason that a command was rejected. A rejected command leaves the map unchanged. */
export type MetaRejection =
  | "unknown-member"
  | "unknown-partition"
  /** A name or address belongs to another member, or the node exists with different details. */
  | "conflict"
  /** A size limit of the map would be exceeded. */
  | "limit"
  /** No active member would remain. */
  | "last-member"
  /** The member still has replicas, or is about to receive some. */
  | "holds-replicas"
  | "move-in-progress"
  | "no-such-move"
  /** The plan was made from an older map. */
  | "stale"
  /** The move is invalid for the current map. The detail explains why. */
  | "invalid-move"
  /** The move has progressed too far to be cancelled. */
  | "too-late"
  /** The configuration has no voters or lists a replica ID that was never allocated. */
  | "unexpected-configuration";

export type MetaResult =
  /**
   * Success. `changed` is false if the command had no effect, and `epoch` is the resulting epoch.
   */
  | {
    readonly ok: true;
    readonly changed: boolean;
    readonly epoch: LogIndex;
    /** The resulting map's `cachesEpoch`, if it has one. */
    readonly cachesEpoch?: LogIndex;
  }
  | { readonly ok: false; readonly code: MetaRejection; readonly detail: string };

/** Effect of a command on the map. */
export type MetaOutcome =
  | { readonly kind: "map"; readonly map: ClusterMap }
  | { readonly kind: "unchanged" }
  | { readonly kind: "refused"; readonly code: MetaRejection; readonly detail: string };

export const UNCHANGED: MetaOutcome = { kind: "unchanged" };

export function rejected(code: MetaRejection, detail: string): MetaOutcome {
  return { kind: "refused", code, detail };
}

export function changed(map: ClusterMap): MetaOutcome {
  return { kind: "map", map };
}
