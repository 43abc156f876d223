// Checks that a node answers every request within its timeout, whatever faults it has. The check wraps
// the service that all frontends share. It counts the node's ticks, so it schedules no event, and a
// paused or busy process is not late.

import { TICK_MS } from "../../../src/node/admission/tick_loop.ts";
import type { RunningNode } from "../../../src/run.ts";

/** Tolerance for deadlines that are merged, or checked only once per tick. */
const GRACE_MS = 5 * TICK_MS;

/** The service's requests. Each takes options with a `timeoutMs`. */
const REQUESTS = [
  "submit",
  "write",
  "writeBatch",
  "transact",
  "clear",
  "reserve",
  "read",
  "readItems",
  "readStale",
  "readMany",
  "readAtomically",
  "scanPage",
  "scanPages",
  "findLease",
  "validateReadSet",
  "takeConsistentCut",
  "pinSnapshot",
] as const;

type Service = RunningNode["node"]["api"];
type Send = (...args: ({ timeoutMs?: number } | undefined)[]) => Promise<unknown>;

/** Calls `onLate` once for each request that `service` has not answered in time. */
export function watchDeadlines(service: Service, onLate: (message: string) => void): void {
  const open = new Set<{ name: string; timeoutMs: number; sentMs: number }>();
  let nowMs = 0;
  for (const name of REQUESTS) {
    const send = service[name].bind(service) as Send;
    const watched: Send = (...args) => {
      const timeoutMs = args.findLast((arg) => arg?.timeoutMs !== undefined)!.timeoutMs!;
      const response = send(...args);
      const request = { name, timeoutMs, sentMs: nowMs };
      const close = () => open.delete(request);
      open.add(request);
      response.then(close, close);
      return response;
    };
    Object.assign(service, { [name]: watched });
  }
  const tick = service.tick.bind(service);
  service.tick = () => {
    tick();
    nowMs += TICK_MS;
    for (const request of open) {
      const { name, timeoutMs, sentMs } = request;
      if (nowMs - sentMs <= Math.max(0, timeoutMs) + GRACE_MS) continue;
      open.delete(request);
      onLate(`${name}() has got no answer within its timeout of ${Math.round(timeoutMs)} ms`);
    }
  };
}
