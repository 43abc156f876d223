// Implements `Clock.defer` with `setImmediate`, and keeps a chain of deferred work from starving
// the sockets.
//
// While an immediate is pending, Deno polls its sockets only on every 61st iteration of the event
// loop, although timers still run. Work that yields every 8 ms would leave a node deaf for half a
// second, and its peer links would time out. After `BUSY_MS_MAX` without a break, all new callbacks
// therefore wait for a timer, which lets the loop poll.

import { nextTick } from "node:process";
import { clearImmediate, setImmediate, setTimeout } from "node:timers";
import type { TimerHandle } from "../ports.ts";

/** Duration of a chain after which it pauses. A pause takes about 1 ms. */
const BUSY_MS_MAX = 16;

/** Number of immediates that are scheduled, or whose callback or microtasks are running. */
let activeCount = 0;
let busySinceMs = 0;
/** Callbacks that wait for the pause, in order. It is undefined unless a pause is due. */
let pending: Deferred[] | undefined;

class Deferred implements TimerHandle {
  #callback: (() => void) | undefined;
  #immediate: ReturnType<typeof setImmediate> | undefined;

  constructor(callback: () => void) {
    this.#callback = callback;
  }

  schedule(): void {
    const callback = this.#callback;
    if (callback === undefined) return;
    activeCount++;
    this.#immediate = setImmediate(() => {
      this.#immediate = undefined;
      // Work that resumes from a promise belongs to the chain too.
      queueMicrotask(finishAfterMicrotasks);
      callback();
    });
  }

  cancel(): void {
    this.#callback = undefined;
    if (this.#immediate === undefined) return;
    clearImmediate(this.#immediate);
    this.#immediate = undefined;
    finish();
  }
}

export function defer(callback: () => void): TimerHandle {
  const deferred = new Deferred(callback);
  if (pending === undefined) {
    const nowMs = performance.now();
    if (activeCount === 0) busySinceMs = nowMs;
    else if (nowMs - busySinceMs > BUSY_MS_MAX) pending = [];
  }
  if (pending === undefined) deferred.schedule();
  else pending.push(deferred);
  return deferred;
}

function finishAfterMicrotasks(): void {
  nextTick(finish);
}

function finish(): void {
  if (--activeCount === 0 && pending !== undefined) setTimeout(resume, 0);
}

function resume(): void {
  const waiting = pending!;
  pending = undefined;
  busySinceMs = performance.now();
  for (const deferred of waiting) deferred.schedule();
}
