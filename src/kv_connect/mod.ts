// Deno KV Connect frontend, which serves `Deno.openKv()` on the node's HTTP server. See
// `README.md`.

export { KvConnectRoutes, parseDatabaseTag, parseKvConnectPath } from "./routes.ts";
