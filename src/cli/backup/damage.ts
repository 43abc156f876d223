// Reports the keys that `--skip-damaged` has left out of a backup.

import type { Context } from "../context.ts";
import { EXIT, Exit } from "../exit.ts";
import { formatCount } from "../format.ts";
import { formatKey } from "./source.ts";
import type { BackupState } from "./state.ts";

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
    `The backup lacks ${formatCount(count)} keys with damaged values. All others can be restored`,
  );
}
