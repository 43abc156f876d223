// Deno KV Connect frontend, which serves `Deno.openKv()` on the node's HTTP server. See
// `docs/reference/deno-kv.md`.

export { ConnectionStreams } from "./connection_streams.ts";
export { KvConnectError } from "./errors.ts";
export {
  KvConnectRoutes,
  parseDatabaseTag,
  parseKvConnectPath,
  renderKvConnectError,
  renderKvConnectFailure,
} from "./routes.ts";
