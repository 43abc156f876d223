// The message for a key that cannot join a lease, shared by the SDK and the HTTP API. A lease ID is
// a revision of one partition, so in another partition it would name another client's lease.

import { hashTag } from "./slot.ts";

function quote(latin1: string): string {
  // The SDK also runs in browsers, so it cannot use `bytes.ts`.
  const bytes = Uint8Array.from(latin1, (byte) => byte.charCodeAt(0));
  return JSON.stringify(new TextDecoder().decode(bytes));
}

/** Says how to name a key so that it can join the lease of `leaseKey`, which is a latin1 string. */
export function adviseLeaseTag(leaseKey: string): string {
  const tag = hashTag(leaseKey) ?? leaseKey;
  return tag.includes("}")
    ? `grant the lease with a {tag} instead of ${quote(leaseKey)}, and put that tag in the key`
    : `put the hash tag ${quote(`{${tag}}`)} in the key`;
}

/** Describes an attempt to attach `key` to a lease of another partition. */
export function describeStrayKey(key: string, leaseKey: string): string {
  return `Cannot attach ${quote(key)} to the lease of ${quote(leaseKey)}, which is in another ` +
    `partition: ${adviseLeaseTag(leaseKey)}`;
}
