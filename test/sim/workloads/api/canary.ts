// Checks that nobody stays silent during a lasting fault. One client writes a key every second.
// Within `SILENCE_MS_MAX` of a write, every SDK watch must have delivered it, and no Redis client
// may still cache an older value, whichever node they were using when the fault struck.

import { assert } from "@std/assert";
import type { Kv } from "../../../../src/client/mod.ts";
import { connectSdk, type Environment } from "./environment.ts";
import { Mirror } from "./mirror.ts";
import { endRound } from "./rounds/round.ts";
import { TrackingCache } from "./tracking_cache.ts";

const PREFIX = "canary/";
const KEY = `${PREFIX}key`;
const SILENCE_MS_MAX = 10_000;
const PAUSE_MS = 1000;
const MIRRORS = 2;

export interface CanaryOptions {
  /** Whether a node hangs. Redis clients have no heartbeat with which they could notice that. */
  readonly hangs: boolean;
  /** Time for which a shrunk limit may stall a watch. */
  readonly stallMs: number;
  isOver(): boolean;
  onError(error: unknown): void;
}

export async function runCanary(env: Environment, options: CanaryOptions): Promise<void> {
  const { hangs, stallMs, isOver, onError } = options;
  const group = { prefix: PREFIX, keys: [KEY], hasOnlyStrings: true };
  const mirrors = Array.from({ length: MIRRORS }, () => new Mirror(env, PREFIX, false, onError));
  const caches = (hangs ? [] : env.nodes).map((node) =>
    new TrackingCache(env, group, onError, node)
  );
  const written: { value: number; revision: number; atMs: number }[] = [];
  let kv: Kv | undefined;
  for (let value = 1; !isOver(); value++) {
    await (kv ??= await connectSdk(env))?.set(KEY, `${value}`).then(
      ({ revision }) => written.push({ value, revision, atMs: Date.now() }),
      (error) => endRound(env, error),
    );
    const due = written.findLast(({ atMs }) => atMs < Date.now() - SILENCE_MS_MAX - stallMs);
    for (const mirror of due ? mirrors : []) {
      assert(mirror.getRevision(KEY) >= due!.revision, `a watch has missed ${KEY} = ${due!.value}`);
    }
    for (const cached of due ? caches.map((cache) => cache.get(KEY)) : []) {
      const isCurrent = cached === undefined || Number(cached) >= due!.value;
      assert(isCurrent, `a tracking client caches ${KEY} = ${cached}, not ${due!.value}`);
    }
    await env.sleep(PAUSE_MS);
  }
  await kv?.close();
  for (const listener of [...mirrors, ...caches]) await listener.conclude(stallMs);
}
