// Applies a schedule's limit overrides.

import * as limits from "../../../src/base/limits.ts";
import type { LimitOverrides } from "./ranges.ts";

/** Sets the limits of the next run. Throws if they are constants and `overrides` is not empty. */
export function applyLimits(overrides: LimitOverrides = {}): void {
  const { setLimits } = limits as { setLimits?(overrides: LimitOverrides): void };
  if (setLimits === undefined && Object.keys(overrides).length > 0) {
    throw new Error("Cannot override limits: run with --import-map=test/sim/import_map.json");
  }
  setLimits?.(overrides);
  for (const [name, value] of Object.entries(overrides)) {
    // A stored schedule may name a limit that no longer exists.
    if (!(name in limits) || Reflect.get(limits, name) === value) continue;
    throw new Error(`Cannot override ${name}: list it in test/sim/limits/ranges.ts`);
  }
}
