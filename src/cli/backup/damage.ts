// Reports the keys that a backup lacks.

import type { Context } from "../context.ts";
import { EXIT, Exit } from "../exit.ts";
import { formatCounted, formatKey } from "../format.ts";
import type { RestoredKeys } from "./restored_keys.ts";
import type { BackupState } from "./state.ts";

/** Warns of the keys that a backup without leases has probably lost. */
export function noteOverdue(context: Context, { overdueCount }: RestoredKeys): void {
  if (overdueCount === 0) return;
  context.note(
    `kv: left out ${
      formatCounted(overdueCount, "keys")
    } that the source kept past their recorded ` +
      "expiry. Backups by versions before 0.4.0 lose keys in this way if their lease is renewed",
  );
}

/** Names each key that the dumps lack, and returns their number. */
export function noteDamaged(context: Context, { partitions }: BackupState): number {
  const keys = [...partitions.values()].flatMap(({ damaged }) => [...damaged]);
  for (const key of keys) context.note(`kv: left out with a damaged value: ${formatKey(key)}`);
  return keys.length;
}

/** Names the keys that the dumps lack, and throws `Exit` if there are any. */
export function requireUndamaged(context: Context, state: BackupState): void {
  const count = noteDamaged(context, state);
  if (count === 0) return;
  throw new Exit(
    EXIT.error,
    `The backup lacks ${
      formatCounted(count, "keys")
    } with damaged values. All others can be restored`,
  );
}
