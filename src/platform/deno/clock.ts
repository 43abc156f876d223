// Implements `Clock` with `performance.now`, `Date.now` and the runtime's timers.

import process from "node:process";
import type { Clock, TimerHandle } from "../ports.ts";
import { defer } from "./defer.ts";

export class DenoClock implements Clock {
  monotonicMs(): number {
    return performance.now();
  }

  wallMs(): number {
    return Date.now();
  }

  uptimeMs(): number | undefined {
    const { state } = Deno.permissions.querySync({ name: "sys", kind: "osUptime" });
    // Deno returns 0 if the system call fails.
    return state === "granted" ? 1000 * Deno.osUptime() || undefined : undefined;
  }

  cpuMs(): number {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1000;
  }

  setTimer(delayMs: number, callback: () => void): TimerHandle {
    const id = setTimeout(callback, delayMs);
    return { cancel: () => clearTimeout(id) };
  }

  defer(callback: () => void): TimerHandle {
    return defer(callback);
  }
}
