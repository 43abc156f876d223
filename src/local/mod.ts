// Entry point of the `pontoon` package on Deno and Node: the SDK and `openLocal()`.

export * from "../client/mod.ts";
export { openLocal } from "./open_local.ts";
export type { LocalKv, LocalOptions } from "./types.ts";
