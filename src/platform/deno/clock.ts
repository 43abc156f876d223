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
