// The text by which reports and `/cluster` say that a replica has lost acknowledged data.

const DAMAGE_PREFIX = "corrupt: ";

export function formatDamage(reason: string): string {
  return DAMAGE_PREFIX + reason;
}

/** Returns whether a replica's report says that it is damaged. */
export function reportsDamage({ trouble }: { readonly trouble?: string | undefined }): boolean {
  return trouble?.startsWith(DAMAGE_PREFIX) ?? false;
}
