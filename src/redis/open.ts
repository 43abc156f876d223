// Opens the door's two ports. If one is taken, the log says so, and the node serves its other ports as before.

import type { Address } from "../platform/ports.ts";
import { Door, type DoorOptions } from "./door.ts";

export interface Ports {
  readonly plain: Address;
  readonly strict: Address;
  /** The strict port's address, as clients of clusters are told it. */
  readonly advertise: Address;
  /** The address of the plain port that Sentinel clients are given; by default the bound one. */
  readonly advertisePlain?: Address;
}

export interface OpenDoor {
  /** Of the plain port. */
  readonly address: Address;
  /** Where clients of clusters are to go for the keys that this node leads. */
  readonly announced: Address;
  /** Answers what was received, and closes. */
  stop(graceMs: number): Promise<void>;
}

/** Undefined if the plain port can't be bound. */
export async function openDoor(options: DoorOptions, ports: Ports): Promise<OpenDoor | undefined> {
  const door = new Door(options);
  const bind = async (address: Address, isStrict: boolean): Promise<Address | undefined> => {
    try {
      return await door.listen(address, isStrict);
    } catch (cause) {
      options.log.log("warn", "the port for clients of Redis stays shut", {
        address,
        reason: cause instanceof Error ? cause.message : String(cause),
      });
      return undefined;
    }
  };
  const address = await bind(ports.plain, false);
  if (address === undefined) return undefined;
  door.advertisedAddress = ports.advertisePlain ?? address;
  const strict = await bind(ports.strict, true);
  // Without a strict port the plain one has to do: it serves every key.
  const announced = strict === undefined ? address : ports.advertise;
  return { address, announced, stop: (graceMs) => door.stop(graceMs) };
}
