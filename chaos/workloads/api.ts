// The `api` workload: the simulator's whole-API workload, on real processes. This file only declares
// it. Its clients and model use Pontoon's internals, so they are test code and are loaded on demand.
// This is the only import from `test/` that the folder boundaries allow.

import { existsSync } from "node:fs";
import type { WorkloadDefinition, WorkloadRun, WorkloadSettings } from "./types.ts";

/** With a literal specifier, Deno would read all of `src/` at each start of the runner or a worker. */
const RUN_URL = new URL("../../test/chaos/api/run.ts", import.meta.url);

let startLoaded: ((settings: WorkloadSettings) => WorkloadRun) | undefined;

/** Stands in for a run that failed before its code was loaded. */
const NOT_STARTED: WorkloadRun = {
  next() {
    throw new Error("Cannot run the api workload: it was not loaded");
  },
  after: () => [],
};

export const apiWorkload: WorkloadDefinition = {
  name: "api",
  summary: "Redis clients, the SDK, HTTP and Deno KV on shared keys, against one sequential model",
  needs: ["frontends"],
  kinds: ["redis", "sdk", "http"],
  partitions: 3,
  obstacle: () =>
    existsSync(RUN_URL)
      ? undefined
      : "needs a clone of the repository, because the npm package omits the simulator",
  async load() {
    const { ApiRun }: typeof import("../../test/chaos/api/run.ts") = await import(RUN_URL.href);
    startLoaded = (settings) => new ApiRun(settings);
  },
  start: (settings) => startLoaded?.(settings) ?? NOT_STARTED,
};
