// The identity of a finding, by which campaigns are compared and `--accept` lists known findings.

import { normalize } from "node:path";
import { UNNAMED } from "../check/anomalies.ts";
import { nameSystem } from "../options.ts";
import { isModulePath } from "../systems/capabilities.ts";

export interface FindingName {
  readonly system: string;
  /** A report of 0.9.0 or earlier has all workloads of its run here, joined by "+". */
  readonly workload: string;
  readonly anomaly: string;
}

export function isSameSystem(a: string, b: string): boolean {
  const spell = (system: string) =>
    isModulePath(system) ? normalize(system) : nameSystem({ system });
  return a === b || spell(a) === spell(b);
}

/** Returns whether two lists that "+" joins have a workload in common, however its path is spelt. */
export function shareWorkload(a: string, b: string): boolean {
  const names = a.split("+").map(normalize);
  return b.split("+").some((name) => names.includes(normalize(name)));
}

/** Compares two findings of one system. */
export function isSameFinding(
  a: Omit<FindingName, "system">,
  b: Omit<FindingName, "system">,
): boolean {
  return a.anomaly.toLowerCase() === b.anomaly.toLowerCase() &&
    shareWorkload(a.workload, b.workload);
}

/** Returns whether an anomaly has a name. Without one, it could be any bug. */
export function isNamed(anomaly: string): boolean {
  return anomaly.toLowerCase() !== UNNAMED;
}
