// Simulates what the SDK takes from its JavaScript runtime: time, timers, randomness and `fetch`.

import type { TimerHandle } from "../../../src/platform/ports.ts";
import { type Scheduler, SIMULATION_EPOCH_MS } from "./clock.ts";
import type { SeededRandom } from "./random.ts";
import type { SimNode } from "./sim_node.ts";

/** Function that runs a callback in the clients' process, later if that process is paused. */
export type Schedule = (delayMs: number, callback: () => void) => TimerHandle;

/** Wraps `schedule` to keep each timer in `pending` until it fires or is cancelled. */
export function trackTimers(schedule: Schedule, pending: Set<object>): Schedule {
  return (delayMs, callback) => {
    const timer = schedule(delayMs, () => {
      pending.delete(timer);
      callback();
    });
    pending.add(timer);
    return {
      cancel() {
        pending.delete(timer);
        timer.cancel();
      },
    };
  };
}

/** Returns the replacements for `banAmbient`. */
export function simulatedGlobals(scheduler: Scheduler, schedule: Schedule, random: SeededRandom) {
  return {
    "performance.now": () => scheduler.nowMs,
    "Date.now": () => Math.floor(SIMULATION_EPOCH_MS + scheduler.nowMs),
    "Math.random": () => random.float(),
    "crypto.getRandomValues": (bytes: Uint8Array) => (bytes.set(random.bytes(bytes.length)), bytes),
    "AbortSignal.timeout": (delayMs: number) => {
      const controller = new AbortController();
      schedule(delayMs, () => controller.abort(new DOMException("Timed out", "TimeoutError")));
      return controller.signal;
    },
    // As in real runtimes, a timer takes at least a millisecond.
    setTimeout: (callback: () => void, delayMs = 0) => schedule(Math.max(1, delayMs), callback),
    clearTimeout: (timer: TimerHandle | undefined) => timer?.cancel?.(),
  };
}

/** Wraps `send` to silently repeat a request whose connection was reset, as browsers do. */
export function withSilentResend(send: typeof fetch): typeof fetch {
  return (input, init) =>
    send(input, init).catch((error) => {
      if (error?.message !== "connection reset") throw error;
      return send(input, init);
    });
}

/**
 * Returns a `fetch` that calls the nodes' HTTP handlers.
 *
 * @param lossChance returns the probability that a connection breaks before a chunk of a response
 */
export function simulatedFetch(
  schedule: Schedule,
  random: SeededRandom,
  nodes: readonly SimNode[],
  lossChance: () => number,
): typeof fetch {
  const later = (callback: () => void) => schedule(0.1 + random.float(), callback);
  return (input, init = {}) =>
    new Promise((resolve, reject) => {
      const url = new URL(String(input));
      const node = nodes.find(({ config }) => config.http.startsWith(`${url.hostname}:`)) ??
        nodes.find(({ name }) => name === url.hostname);
      const { method, signal } = init;
      const body = typeof init.body === "string"
        ? new TextEncoder().encode(init.body)
        : init.body as Uint8Array<ArrayBuffer> | undefined;
      const headers = new Headers(init.headers);
      if (body !== undefined) headers.set("content-length", String(body.length));
      let stream: ReadableStreamDefaultController<Uint8Array> | undefined;
      let isOver = false;
      let hangUp = () => {};
      const fail = (reason: unknown) => {
        if (isOver) return;
        isOver = true;
        later(() => hangUp());
        if (stream === undefined) reject(reason);
        else stream.error(reason);
      };
      const reset = () => fail(new TypeError("connection reset"));
      if (signal?.aborted) return fail(signal.reason);
      signal?.addEventListener("abort", () => fail(signal.reason));
      // The request arrives even if its sender has aborted it in the meantime.
      later(() => {
        const process = node?.process;
        const handler = process?.handler;
        if (process === undefined || handler === undefined || node!.refusesFetches) {
          return fail(new TypeError("client error (Connect): connection refused"));
        }
        const { incarnation } = process;
        const gone = new AbortController();
        let reader: ReadableStreamDefaultReader<Uint8Array> | undefined;
        hangUp = () =>
          incarnation.run(() => {
            gone.abort();
            reader?.cancel().catch(() => {});
          });
        incarnation.onDeath(() => isOver || later(reset));
        process.fetchResets.push(reset);
        const pump = () =>
          incarnation.run(() => {
            const next = reader?.read() ?? Promise.resolve({ value: undefined });
            next.then(({ value }) => {
              // Copy the chunk, because the node may reuse its buffer.
              const bytes = value?.slice();
              later(() => {
                if (isOver) return;
                if (bytes === undefined) return void (isOver = true, stream!.close());
                if (random.chance(lossChance())) return reset();
                stream!.enqueue(bytes);
                pump();
              });
            }, () => later(reset));
          });
        const target = `http://localhost${url.pathname}${url.search}`;
        const request = new Request(target, { method, headers, body, signal: gone.signal });
        incarnation.run(async () => {
          const response = await handler(request);
          reader = response.body?.getReader();
          later(() => {
            if (isOver) return hangUp();
            if (random.chance(lossChance())) return reset();
            if (reader === undefined) return void (isOver = true, resolve(response));
            const carried = new ReadableStream<Uint8Array>({
              start: (controller) => void (stream = controller),
              cancel: () => void (isOver = true, later(() => hangUp())),
            });
            resolve(new Response(carried, response));
            pump();
          });
        });
      });
    });
}
