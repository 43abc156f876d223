// Checks the events that an SDK client reports to its observability hooks. A hook must not throw,
// so a failed check becomes an unhandled rejection, which fails the run.

import type { Hooks } from "../../../../src/client/types.ts";

function report(isValid: boolean, event: object): void {
  if (!isValid) Promise.reject(new Error(`A hook got an invalid event: ${JSON.stringify(event)}`));
}

/** The `log` hook of a client that passes only valid options, as the SDK must to itself. */
export const rejectIgnoredOption: Hooks["log"] = (_, message, details) =>
  report(message !== "ignoring an option", details);

export function createCheckingHooks(): Hooks {
  let lastEpoch = -1;
  return {
    // Without this hook, a cache would warn of an outage on the console.
    log() {},
    onAttempt(event) {
      const { attempt, durationMs, status, code } = event;
      report(attempt >= 1 && durationMs >= 0 && (status > 0 || code !== undefined), event);
    },
    onCall: (event) => report(event.attempts >= 1 || event.error !== undefined, event),
    onMap(map) {
      report(map.epoch >= lastEpoch && map.members.length > 0, map);
      lastEpoch = map.epoch;
    },
  };
}
