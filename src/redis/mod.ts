// Entry point of the Redis frontend. Start reading at `server.ts`, then `pipeline/pipeline.ts`.

export type { Access } from "./access.ts";
export { RedisServer, type RedisServerOptions } from "./server.ts";
export {
  type ListenAddresses,
  type RunningRedisServer,
  serveForwardedCommands,
  startRedisServer,
} from "./listen.ts";
