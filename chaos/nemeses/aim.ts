// Helpers for nemeses that time their steps by the outcomes of their own calls, and so need to know
// none of the system's timeouts.

import { sleep } from "../base/sleep.ts";
import type { AimedWrite, ClientControl, NemesisContext, SystemNode } from "../types.ts";

/** Time between two attempts of a call that fails until the system is ready for it. */
export const RETRY_GAP_MS = 40;

/** Stands in for a workload that cannot write new keys. Its own clients then do the writing. */
const NO_CONTROL: ClientControl = {
  hold() {},
  write: () => ({ acknowledged: Promise.resolve(false), read: () => Promise.resolve(undefined) }),
};

export function controlClients({ clients = NO_CONTROL }: NemesisContext): ClientControl {
  return clients;
}

/**
 * Starts `attempt` every `gapMs`, without waiting for earlier attempts. Returns the first result
 * other than undefined as soon as there is one, or undefined after `timeoutMs`.
 */
export async function repeatUntilResult<T>(
  attempt: () => Promise<T | undefined>,
  timeoutMs: number,
  stopped: () => boolean,
  gapMs = RETRY_GAP_MS,
): Promise<T | undefined> {
  const endMs = performance.now() + timeoutMs;
  const first = Promise.withResolvers<T>();
  let result: T | undefined;
  while (result === undefined && !stopped() && performance.now() < endMs) {
    attempt().then((own) => own !== undefined && first.resolve(own), first.reject);
    result = await Promise.race([first.promise, sleep(gapMs).then(() => undefined)]);
  }
  return result;
}

/** Resolves to `write` if it is acknowledged, and otherwise to undefined. */
export async function ifAcknowledged(write: AimedWrite): Promise<AimedWrite | undefined> {
  return await write.acknowledged ? write : undefined;
}

/** Writes new keys on `node` until it acknowledges one, and returns that write. */
export function writeUntilAcknowledged(
  arena: NemesisContext,
  node: SystemNode,
  timeoutMs: number,
): Promise<AimedWrite | undefined> {
  const attempt = () => ifAcknowledged(controlClients(arena).write(node));
  return repeatUntilResult(attempt, timeoutMs, arena.stopped);
}

/** Reads the key of `write` on `nodes` until one of them serves the read. */
export async function readUntilServed(
  { stopped }: NemesisContext,
  write: AimedWrite,
  nodes: readonly SystemNode[],
  timeoutMs: number,
): Promise<void> {
  let turn = 0;
  await repeatUntilResult(() => write.read(nodes[turn++ % nodes.length]!), timeoutMs, stopped);
}
