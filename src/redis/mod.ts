// Entry point of the Redis frontend. Start reading at `server.ts`, then `execution/pipeline.ts`.

export { type Access, OPEN_ACCESS } from "./access.ts";
export { type DoorOptions, RedisServer } from "./server.ts";
export { type OpenDoor, openDoor, type Ports } from "./listen.ts";
