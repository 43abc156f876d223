// File-based control channel between the chaos runner and a faulty node. The node polls a control
// file for fault settings and writes counters to a status file. Both files are replaced atomically.

import * as fs from "node:fs";
import type { MachineCounters, MachineSettings } from "../types.ts";

/** Contents of the control file. `generation` increases with every change. */
export interface FaultSettings {
  readonly generation: number;
  readonly settings: MachineSettings;
}

/** Contents of the status file. */
export interface MachineStatus extends MachineCounters {
  /** Generation of the settings that are in effect. */
  readonly generation: number;
  readonly pid: number;
}

const POLL_MS = 20;

/** Returns the paths of the control and status files for a data directory. */
export function machineFiles(
  dataDir: string,
): { readonly control: string; readonly status: string } {
  const base = dataDir.replace(/\/+$/, "");
  return { control: `${base}.machine.json`, status: `${base}.machine.status.json` };
}

/** Replaces a JSON file atomically. */
export function writeJson(path: string, value: unknown): void {
  fs.writeFileSync(`${path}.new`, JSON.stringify(value));
  fs.renameSync(`${path}.new`, path);
}

/** Reads a JSON file. Returns undefined if the file does not exist. */
export function readJson<T>(path: string): T | undefined {
  // Nodes poll for a file that is usually absent, and an exception costs far more than this test.
  return fs.existsSync(path) ? JSON.parse(fs.readFileSync(path, "utf8")) : undefined;
}

export class Machine {
  readonly #dataDir: string;
  readonly #onSettings: (() => void)[] = [];
  settings: MachineSettings = {};
  /** Returns the current error of the wall clock. Set by `FaultyClock`. */
  wallErrorMs: () => number = () => 0;
  noSpaceErrors = 0;
  delayedSyncs = 0;
  failedSyncs = 0;
  #generation = -1;
  #reported = "";

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
    this.#poll();
  }

  /** Registers a listener that is called after every settings change. */
  onSettings(listener: () => void): void {
    this.#onSettings.push(listener);
  }

  /** Notifies the listeners of a settings change. */
  changed(): void {
    for (const listener of this.#onSettings) listener();
  }

  /** Polls the control file until the process exits. */
  startPolling(): void {
    setInterval(() => this.#poll(), POLL_MS);
  }

  #poll(): void {
    const order = readJson<FaultSettings>(machineFiles(this.#dataDir).control);
    if (order !== undefined && order.generation !== this.#generation) {
      this.#generation = order.generation;
      this.settings = order.settings;
      this.changed();
    }
    this.#writeStatus();
  }

  #writeStatus(): void {
    const status: MachineStatus = {
      generation: this.#generation,
      pid: Deno.pid,
      noSpaceErrors: this.noSpaceErrors,
      delayedSyncs: this.delayedSyncs,
      failedSyncs: this.failedSyncs,
      wallErrorMs: 10 * Math.round(this.wallErrorMs() / 10),
    };
    const text = JSON.stringify(status);
    if (text === this.#reported) return;
    this.#reported = text;
    writeJson(machineFiles(this.#dataDir).status, status);
  }
}
