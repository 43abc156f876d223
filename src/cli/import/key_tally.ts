// Counts the keys that an import leaves out or alters, and keeps the first names for its report.

import type { Key } from "../../client/mod.ts";
import { formatCount, formatKeysThat, keyText, preferText } from "../format.ts";

/** Maximum number of keys named per reason. */
const NAMES_MAX = 100;

interface Tally {
  count: number;
  readonly names: string[];
}

/** The contents of a `KeyTally` as plain data, for a checkpoint. */
export type SavedTally = readonly (readonly [reason: string, Tally])[];

export class KeyTally {
  readonly #byReason: Map<string, Tally>;

  constructor(saved: SavedTally = []) {
    this.#byReason = new Map(structuredClone(saved));
  }

  save(): SavedTally {
    return structuredClone([...this.#byReason]);
  }

  /** Records a key. `reason` is worded to follow "N keys". */
  add(reason: string, key: Key): void {
    const tally = this.#byReason.get(reason) ?? { count: 0, names: [] };
    this.#byReason.set(reason, tally);
    if (tally.count++ >= NAMES_MAX) return;
    tally.names.push(keyText(preferText(key)));
  }

  /** Returns one sentence per reason. */
  lines(): string[] {
    return Array.from(this.#byReason, ([reason, { count, names }]) => {
      const more = count > names.length ? ` and ${formatCount(count - names.length)} more` : "";
      return `${formatKeysThat(count, reason)}: ${names.join(", ")}${more}`;
    });
  }
}
