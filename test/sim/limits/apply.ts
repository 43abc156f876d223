// Applies a schedule's limit overrides.

import * as limits from "../../../src/base/limits.ts";
import type { LimitOverrides } from "./ranges.ts";

/** Sets the limits of the next run. Throws if they are constants and `overrides` is not empty. */
export function applyLimits(overrides: LimitOverrides = {}): void {
  const { setLimits } = limits as { setLimits?(overrides: LimitOverrides): void };
  if (setLimits !== undefined) return setLimits(overrides);
  if (Object.keys(overrides).length === 0) return;
  throw new Error("Cannot override limits: run with --import-map=test/sim/import_map.json");
}
