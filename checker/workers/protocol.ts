// Messages between `checkParallel` and its workers. Functions cannot be sent between threads, so a
// model is identified by its name or by the module that exports it.

import type { CheckOptions, Progress } from "../check.ts";
import type { Json, Operation } from "../history/types.ts";
import type { ModelReference } from "../models/registry.ts";
import type { Verdict } from "../verdict/types.ts";

/** Reference to a custom model: the function `export` in `module` creates it from `init`. */
export interface ModuleModelReference {
  readonly module: string;
  readonly export: string;
  readonly init?: Json;
}

export type AnyModelReference = ModelReference | ModuleModelReference;

export interface WorkerRequest {
  readonly model: AnyModelReference;
  readonly operations: readonly Operation[];
  readonly options: Omit<CheckOptions, "clock" | "onProgress">;
}

export type WorkerResponse =
  | { readonly kind: "progress"; readonly progress: Progress }
  | { readonly kind: "verdict"; readonly verdict: Verdict }
  | { readonly kind: "error"; readonly message: string };

/** Common interface to a worker thread in Deno, browsers and Node. */
export interface WorkerHandle {
  send(request: WorkerRequest): void;
  /**
   * Registers the listener for all responses. It also receives an `error` response if the thread
   * crashes.
   */
  onResponse(listener: (response: WorkerResponse) => void): void;
  terminate(): void;
}
