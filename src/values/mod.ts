// Append-only, checksummed files for the values of the cold tier, with keys kept in memory as in
// Bitcask. Start with `value_store.ts`. The byte layout is in `format.ts`.

export { FetchScope } from "./fetch_scope.ts";
export { ReplayCopies } from "./replay_copies.ts";
export { ReplicaValues } from "./replica_values.ts";
export * from "./types.ts";
export { findValueFile, ValueStore } from "./value_store.ts";
