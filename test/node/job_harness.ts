// Clocks and a log for tests of a node's periodic jobs.

import type { Log } from "../../src/platform/ports.ts";
import { Incarnation, Scheduler, SimClock } from "../sim/world/clock.ts";

/** Creates a virtual clock and the scheduler that advances it. */
export function createVirtualTime() {
  const scheduler = new Scheduler();
  return { scheduler, clock: new SimClock(new Incarnation(scheduler, "n1")) };
}

/** Creates a log that records the fields of each line. */
export function createFieldLog() {
  const lines: Record<string, unknown>[] = [];
  const log: Log = {
    log: (_level, _message, fields) => lines.push({ ...fields }),
    with: () => log,
  };
  return { log, lines, listEvents: () => lines.map(({ event }) => event) };
}
