// Types and helpers that the parts of the soak run's application share.

import type { connect, Kv } from "../../../src/client/mod.ts";
import type { Random } from "../../support/seeded_random.ts";
import type { Entrance } from "./balancer.ts";

/** One use of the store, such as sessions or a job queue. */
export interface Part {
  readonly name: string;
  /** The part's share of the arrivals, relative to the other parts. */
  readonly weight: number;
  /** Serves one arrival. Throws if the user would see an error. */
  serve(): Promise<unknown>;
  /** Returns the violated guarantees, after the last arrival. */
  verify?(): Promise<string[]>;
  /** Returns the violated guarantees in a restored backup, which `kv` reads. */
  verifyCopy?(kv: Kv): Promise<string[]>;
}

export interface PartContext {
  readonly entrance: Entrance;
  /** The `connect` of the SDK under test. */
  readonly connect: typeof connect;
  /** An SDK client that finds the nodes through the balancer. */
  readonly kv: Kv;
  readonly random: Random;
  /** Receives the connections that are closed at the end of the run. */
  readonly resources: AsyncDisposableStack;
  /** Number of jobs that wait in the BullMQ queue. */
  readonly backlog: number;
}

export type StartPart = (context: PartContext) => Part | Promise<Part>;

/** Returns a whole number below `count`. */
export function pick(random: Random, count: number): number {
  return Math.floor(random() * count);
}

/** Returns text of the given length that compresses about as well as a web page does. */
export function createText(length: number): string {
  const bytes = new Uint8Array(Math.ceil(length / 2));
  for (let at = 0; at < bytes.length; at += 65_536) {
    crypto.getRandomValues(bytes.subarray(at, at + 65_536));
  }
  return bytes.toHex().slice(0, length);
}

/** Returns a violation with the count and examples of `missing`, or none if it is empty. */
export function reportMissing(what: string, missing: Iterable<unknown>): string[] {
  const all = [...missing];
  return all.length === 0 ? [] : [`${all.length} ${what}, such as ${all.slice(0, 3).join(", ")}`];
}
