// Deno KV Connect frontend, which serves `Deno.openKv()` on the node's HTTP server. See
// `README.md`.

export { databaseTagOf, kvConnectPathOf, KvConnectRoutes } from "./routes.ts";
