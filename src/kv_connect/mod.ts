// Deno KV Connect frontend, which serves `Deno.openKv()` on the node's HTTP server. See
// `docs/reference/deno-kv.md`.

export {
  KvConnectRoutes,
  parseDatabaseTag,
  parseKvConnectPath,
  renderKvConnectFailure,
} from "./routes.ts";
