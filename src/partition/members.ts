// Validation and canonical form of member details: name, addresses, labels and weight. The genesis
// record, commands and the map all use these functions, so they accept the same values.

import type { NodeId } from "../base/ids.ts";
import type { FieldReader } from "./strict_json.ts";
import { type Member, type MemberDetails, WEIGHT_MAX } from "./map.ts";

/** Maximum address length: a 253-character DNS name, a colon and a five-digit port. */
const ADDRESS_LENGTH_MAX = 259;

/** Returns true for 32 lower-case hex digits. */
function isNodeId(text: string): boolean {
  return /^[0-9a-f]{32}$/.test(text);
}

/** Returns true for a valid member name, host label or zone label. */
export function isLabel(text: string): boolean {
  return /^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$/.test(text);
}

/** Returns true for `host:port` with a port from 1 to 65535. IPv6 hosts must be in brackets. */
export function isAddress(text: string): boolean {
  if (text.length > ADDRESS_LENGTH_MAX) return false;
  const match = /^(?:\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9_.-]+):(\d{1,5})$/.exec(text);
  return match !== null && Number(match[1]) >= 1 && Number(match[1]) <= 65535;
}

/** Reads a node ID. Throws `PartitionFormatError`. */
export function readNodeId(fields: FieldReader, name = "nodeId"): NodeId {
  return fields.string(name, isNodeId, "32 lower-case hex digits");
}

/** Reads a name, host or zone. Throws `PartitionFormatError`. */
export function readLabel(fields: FieldReader, name: string): string {
  const expected = "1 to 64 letters, digits, '_', '.', '-', beginning with a letter or digit";
  return fields.string(name, isLabel, expected);
}

/** Reads a member's details. Throws `PartitionFormatError`. */
export function readDetails(fields: FieldReader): MemberDetails {
  return {
    name: readLabel(fields, "name"),
    peer: fields.string("peer", isAddress, "host:port"),
    http: fields.string("http", isAddress, "host:port"),
    ...(fields.has("host") ? { host: readLabel(fields, "host") } : {}),
    ...(fields.has("zone") ? { zone: readLabel(fields, "zone") } : {}),
    weight: fields.integer("weight", 1, WEIGHT_MAX),
    ...(fields.has("role") ? { role: fields.oneOf("role", ["read-replica"] as const) } : {}),
  };
}

/** Returns only the `MemberDetails` fields of `source`, in canonical order. */
export function canonicalDetails(source: MemberDetails): MemberDetails {
  const { name, peer, http, host, zone, weight, role } = source;
  return {
    name,
    peer,
    http,
    ...(host === undefined ? {} : { host }),
    ...(zone === undefined ? {} : { zone }),
    weight,
    ...(role === undefined ? {} : { role }),
  };
}

/** Returns true if all details are equal. */
export function sameDetails(a: MemberDetails, b: MemberDetails): boolean {
  return a.name === b.name && a.peer === b.peer && a.http === b.http && a.host === b.host &&
    a.zone === b.zone && a.weight === b.weight && a.role === b.role;
}

/** Returns a description of a name or address conflict with another member, or undefined. */
export function detailsConflict(
  members: readonly Member[],
  nodeId: NodeId,
  details: MemberDetails,
): string | undefined {
  for (const other of members) {
    if (other.nodeId === nodeId) continue;
    if (other.name === details.name) {
      return `the name ${details.name} belongs to node ${other.nodeId}`;
    }
    if (other.peer === details.peer) {
      return `the peer address ${details.peer} belongs to ${other.name}`;
    }
    if (other.http === details.http) {
      return `the HTTP address ${details.http} belongs to ${other.name}`;
    }
  }
  return undefined;
}

/** Compares members by node ID. The map and all deterministic decisions use this order. */
export function byNodeId(a: { nodeId: NodeId }, b: { nodeId: NodeId }): number {
  return a.nodeId < b.nodeId ? -1 : a.nodeId > b.nodeId ? 1 : 0;
}
