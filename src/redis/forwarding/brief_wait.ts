// Returns a forwarded command that waits for long, such as for a reservation, while its sender is
// still listening. The sender would otherwise time out without any fault.

import type { Clock } from "../../platform/ports.ts";
import { Reroute } from "../speculation/speculation_error.ts";
import type { Attempt, SpeculativeCommand } from "../speculation/speculative_command.ts";

/** Part of its sender's timeout after which a command that is still waiting is returned. */
const WAIT_SHARE = 0.6;

/** Submits a command so that it counts as long once it is late, unless it may be committing. */
export function submitBriefly(
  speculation: SpeculativeCommand,
  { clock, timeoutMs }: { readonly clock: Clock; readonly timeoutMs: number },
  submit: (speculation: SpeculativeCommand) => Promise<Attempt>,
): Promise<Attempt> {
  const { promise, resolve } = Promise.withResolvers<Attempt>();
  const reason = speculation.isOptional ? "declined" : "long";
  let mayCommit = false;
  let isLate = false;
  const returnIfLate = () => isLate && !mayCommit && resolve({ kind: "returned", reason });
  const timer = clock.setTimer(WAIT_SHARE * timeoutMs, () => {
    isLate = true;
    returnIfLate();
  });
  void submit({
    ...speculation,
    isBrief: true,
    findObjection: () => isLate ? { kind: "returned", reason } : undefined,
    execute: (txn) => {
      if (isLate) throw new Reroute(reason);
      mayCommit = true;
      return speculation.execute(txn);
    },
    onDiscarded: () => {
      mayCommit = false;
      returnIfLate();
    },
  }).then((attempt) => {
    timer.cancel();
    resolve(attempt);
  });
  return promise;
}
