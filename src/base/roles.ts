// The one definition of "the voters", for members, replicas and the views of both (invariant:
// read-replicas-never-count).

/** Returns the members or replicas that vote, or will once they have caught up. */
export function listVoters<T extends { readonly role?: string }>(all: readonly T[]): T[] {
  return all.filter(({ role }) => role !== "read-replica");
}

/** Returns the largest lag among the voters, if the replicas' view has any. Only a leader's has. */
export function findVoterLag(
  replicas: readonly { readonly role?: string; readonly lag?: number }[],
): number | undefined {
  const lags = listVoters(replicas).flatMap(({ lag }) => lag ?? []);
  return lags.length === 0 ? undefined : Math.max(...lags);
}

/** Returns whether a member is dead and holds no data, so that the cluster no longer misses it. */
export function isReplaced(member: { readonly dead?: true; readonly replicas?: number }): boolean {
  return member.dead === true && member.replicas === 0;
}

/** Returns the age of a read replica's copy from that of each partition, if all are known. */
export function findOldestCopyMs(agesMs: readonly (number | undefined)[]): number | undefined {
  const known = agesMs.filter((ageMs) => ageMs !== undefined);
  return known.length === 0 || known.length < agesMs.length ? undefined : Math.max(...known);
}
