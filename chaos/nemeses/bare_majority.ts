// Makes the last writes depend on the files of a single node, the witness. A bare majority
// acknowledges them and crashes. The witness then recovers with the nodes that missed those writes.
// After a plain crash, any node that has kept the writes can win the election and hide the loss.

import { shuffled } from "../base/random.ts";
import type { ActiveFault, AimedWrite, NemesisContext, SystemNode } from "../types.ts";
import {
  controlClients,
  ifAcknowledged,
  repeatUntilResult,
  writeUntilAcknowledged,
} from "./aim.ts";
import { nodeNames } from "./targets.ts";

/** Wait for the witness to catch up, without which the bare majority acknowledges nothing. */
const CATCH_UP_TIMEOUT_MS = 2000;
/** Duration of the writes before the crash, and the gap between them. */
const BURST = { durationMs: 150, gapMs: 2 };

/** Number of the last acknowledged writes that are read as soon as the witness serves again. */
const READ_BACK_WRITES = 3;

export interface BareMajority {
  readonly leader: SystemNode;
  readonly witness: SystemNode;
  /** Runs before the last writes. */
  prepare?(): Promise<void>;
  /** Crashes the nodes, of which the witness is the first. Healing the returned fault must restart them. */
  crash(majority: readonly SystemNode[], detail: string): Promise<ActiveFault>;
}

/**
 * Sends a burst of writes, and returns at the moment of an acknowledgement, so that even a sync
 * which follows the reply closely is still missing. The result grows with later acknowledgements.
 */
async function writeBurst(arena: NemesisContext, leader: SystemNode): Promise<AimedWrite[]> {
  const acknowledged: AimedWrite[] = [];
  const endMs = performance.now() + BURST.durationMs;
  const attempt = async () => {
    const write = await ifAcknowledged(controlClients(arena).write(leader));
    if (write !== undefined) acknowledged.push(write);
    return performance.now() < endMs ? undefined : write;
  };
  await repeatUntilResult(attempt, 3 * BURST.durationMs, arena.stopped, BURST.gapMs);
  return acknowledged;
}

export async function crashBareMajority(
  arena: NemesisContext,
  { leader, witness, prepare, crash }: BareMajority,
): Promise<ActiveFault> {
  const { system, random, stopped } = arena;
  const rest = shuffled(random, system.nodes.filter((node) => node !== leader && node !== witness));
  const behind = rest.splice(0, Math.floor((system.nodes.length - 1) / 2));
  const majority = [...new Set([witness, leader, ...rest])];
  const absent = majority.slice(1, 1 + behind.length);
  const returning = system.nodes.filter((node) => !absent.includes(node));
  await Promise.all(behind.map((node) => system.kill(node)));
  await writeUntilAcknowledged(arena, leader, CATCH_UP_TIMEOUT_MS);
  await prepare?.();
  const writes = await writeBurst(arena, leader);

  const detail = `a bare majority, after which ${nodeNames(returning).join(", ")} recover first`;
  const fault = await crash(majority, detail);
  for (const node of returning) await system.restart(node);
  return {
    ...fault,
    deposed: absent[0] && { node: absent[0], isGuess: false },
    heal() {
      for (const write of stopped() ? [] : writes.slice(-READ_BACK_WRITES)) {
        for (const node of returning) write.read(node);
      }
      return fault.heal();
    },
  };
}
