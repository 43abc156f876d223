// Types of the mutant kills stored in `kills.json`.

import type { SimSchedule } from "../sim/schedule.ts";

/** The information needed to reproduce a kill. */
export interface Kill {
  /** The violated invariant, or the checker's verdict. */
  readonly by: string;
  readonly seed: number;
  /** Number of seeds run, including the one that failed. */
  readonly seeds: number;
  /** Number of events in the smallest schedule found that fails in the same way. */
  readonly events: number;
  readonly simulatedMs: number;
  readonly schedule: SimSchedule;
}

/** Kills by mutant name. */
export type Kills = Readonly<Record<string, Kill>>;
