// Entry point of the Redis frontend. Start reading at `door.ts`, then `execution/pipeline.ts`.

export { type Access, OPEN_ACCESS } from "./access.ts";
export { type DoorOptions, RedisServer } from "./door.ts";
export { type OpenDoor, openDoor, type Ports } from "./open.ts";
