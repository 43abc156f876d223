// The choice of where one owner's commands continue. Pure.
//
// | The commands                                             | Destination                   |
// | -------------------------------------------------------- | ----------------------------- |
// | One is contended, and can travel with all before it      | The leader, with all that can |
// | One is contended and can travel, but an earlier cannot   | Their private queue, until it |
// | None travels, and other clients of this node use the keys | The queue of those clients    |
// | Any other                                                | Their private queue           |

import { type Contention, type QueuedCommand, runsAlone } from "./queued_command.ts";

/** The destination of the first `count` commands, or else of all. */
export type QueueChoice =
  | { readonly kind: "leader"; readonly count: number; readonly cause: QueuedCommand }
  | { readonly kind: "shared" }
  | { readonly kind: "private"; readonly count: number };

export function chooseQueue(
  commands: readonly QueuedCommand[],
  contention: Pick<Contention, "isContended" | "admits">,
  mayTravel: (command: QueuedCommand) => boolean,
): QueueChoice {
  const cause = commands.findIndex((one) => contention.isContended(one) && mayTravel(one));
  if (cause < 0) {
    const mayMeet = !runsAlone(commands[0]) && !commands.some(({ hasMet }) => hasMet);
    return mayMeet && contention.admits(commands)
      ? { kind: "shared" }
      : { kind: "private", count: commands.length };
  }
  const staying = commands.findIndex((one) => !mayTravel(one));
  if (staying >= 0 && staying < cause) return { kind: "private", count: cause };
  return { kind: "leader", count: staying < 0 ? commands.length : staying, cause: commands[cause] };
}
