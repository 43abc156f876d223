// The door for clients of Redis: start reading at door.ts.

export { type Access, OPEN_ACCESS } from "./access.ts";
export { Door, type DoorOptions } from "./door.ts";
export { type OpenDoor, openDoor, type Ports } from "./open.ts";
