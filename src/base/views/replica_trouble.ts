// The texts by which reports and `/cluster` say that a replica has lost data.

/** The cause for which a replica cannot lead or serve until it gets a snapshot. */
export const LOST_STATE = "a snapshot or value file is missing or damaged";

const DAMAGE_PREFIX = "corrupt: ";

export function formatDamage(reason: string): string {
  return DAMAGE_PREFIX + reason;
}

/** Returns whether a replica's report says that it is damaged. */
export function reportsDamage({ trouble }: { readonly trouble?: string | undefined }): boolean {
  return trouble?.startsWith(DAMAGE_PREFIX) ?? false;
}
