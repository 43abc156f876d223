// Control messages: the JSON requests and responses that nodes exchange outside a cluster's peer
// connections, for bootstrap, joining and address discovery. The sender is authenticated, but
// handlers still validate its messages. `wire_types.ts` has the schema.

import { utf8Bytes, utf8TextOrUndefined } from "../../../base/bytes.ts";
import type { NodeId } from "../../../base/ids.ts";
import type { MemberDetails } from "../../../partition/mod.ts";

/** A control request. */
export type ControlRequest =
  /** Requests the node's identity and cluster ID. */
  | { readonly ask: "identity" }
  /** Offers a genesis record, which the node adopts if it belongs to no cluster. */
  | { readonly ask: "genesis"; readonly genesis: string }
  /**
   * Requests admission to the cluster. `passedOn` is set when a member forwards the request to the
   * meta group's leader.
   */
  | {
    readonly ask: "join";
    readonly nodeId: NodeId;
    readonly details: MemberDetails;
    readonly passedOn?: true;
    /** Whether `details.zone` comes from an `assignedZone`, and so outlasts the node's restarts. */
    readonly isZoneAssigned?: true;
    /** The last `namesake` that the node has received, or "". */
    readonly namesake: NodeId;
  }
  /** Instructs a new node to join the given cluster, or gives a member a newer map. */
  | { readonly ask: "adopt"; readonly clusterId: string; readonly map: string }
  /** Announces a member's current addresses and other details. It never admits a node. */
  | {
    readonly ask: "moved";
    readonly nodeId: NodeId;
    readonly details: MemberDetails;
  }
  /** Requests the cluster map that the node has applied. */
  | { readonly ask: "map" };

export interface Identity {
  readonly nodeId: NodeId;
  readonly details: MemberDetails;
  readonly clusterId: string;
  readonly genesis?: string;
  /** Random ID of the responding process. */
  readonly bootNonce: number;
}

/** A control response. Which fields are present depends on the request. */
export interface ControlResponse {
  readonly ok: boolean;
  readonly reason?: string;
  readonly identity?: Identity;
  readonly clusterId?: string;
  /** The cluster map, encoded by `partition/map_codec.ts`. */
  readonly map?: string;
  /** The member whose name a rejected join request uses. */
  readonly namesake?: NodeId;
  /** Zone that an operator gave to that member. */
  readonly assignedZone?: string;
}

export function encodeControl(message: ControlRequest | ControlResponse): Uint8Array<ArrayBuffer> {
  return utf8Bytes(JSON.stringify(message));
}

/** Parses a control message. Returns undefined if the bytes are not a JSON object. */
export function decodeControl<T>(bytes: Uint8Array): T | undefined {
  const text = utf8TextOrUndefined(bytes);
  if (text === undefined) return undefined;
  try {
    const value = JSON.parse(text);
    return typeof value === "object" && value !== null ? value as T : undefined;
  } catch {
    return undefined;
  }
}
