// Test doubles and builders for the unit tests of the Redis frontend.

import { assert } from "@std/assert";
import type { Principal, Role } from "../../src/auth/mod.ts";
import { bytesFromLatin1, latin1FromBytes } from "../../src/base/bytes.ts";
import { Client, NO_CONNECTION } from "../../src/redis/client.ts";
import { CONTENT_TYPES } from "../../src/redis_data/codec.ts";
import { EncodedReply } from "../../src/redis_data/resp/reply.ts";
import { COLLECTION_MARKER, editsFromJson } from "../../src/store/mod.ts";
import type { Expiry, PutOperation, RecordView } from "../../src/store/types.ts";
import { runTurns } from "../support/virtual_clock.ts";

/** Runs turns of the event loop until the condition holds. */
export async function until(condition: () => unknown): Promise<void> {
  for (let turns = 0; !condition(); turns++) {
    assert(turns < 2000, `Never true: ${condition}`);
    await runTurns(1);
  }
}

/**
 * Returns a function that records its calls and returns the results in turn, repeating the last. A
 * result that is a function is called with the arguments.
 */
export function spy(...results: unknown[]) {
  const calls = [];
  const respond = (...args) => {
    calls.push(args);
    const result = results.length > 1 ? results.shift() : results[0];
    return typeof result === "function" ? result(...args) : result;
  };
  return Object.assign(respond, { calls });
}

/** Like `spy`, for a function that returns promises. */
export function asyncSpy(...results: unknown[]) {
  const respond = spy(...results);
  return Object.assign((...args) => Promise.resolve(respond(...args)), { calls: respond.calls });
}

/** Returns an object whose `value` is "pending" until the promise resolves. */
export function observePromise(promise: Promise<unknown>): { value: unknown } {
  const state: { value: unknown } = { value: "pending" };
  promise.then((value) => state.value = value);
  return state;
}

export function record(key: string, more: Partial<RecordView> = {}): RecordView {
  const metadata = { contentType: "x", revision: 1, createRevision: 1, expiresAtMs: undefined };
  return { key, value: "abc", ...metadata, ...more };
}

/** Returns the record of a large set. */
export function largeRecord(key: string, more: Partial<RecordView> = {}): RecordView {
  return record(key, { value: COLLECTION_MARKER, contentType: CONTENT_TYPES.set, ...more });
}

/** Returns the edits that create a large set. */
export function editsOfSet(...members: string[]): Uint8Array {
  return editsFromJson(CONTENT_TYPES.set, JSON.stringify(members), true)!.edits;
}

export function toSource(...records: RecordView[]): Map<string, RecordView> {
  return new Map(records.map((one) => [one.key, one]));
}

export function put(more: Partial<PutOperation> = {}): PutOperation {
  return { kind: "put", key: "k", value: new Uint8Array(1), contentType: "x", ...more };
}

export function get(key = "k") {
  return { kind: "get", key } as const;
}

export function remove(key = "k") {
  return { kind: "delete", key } as const;
}

export function touch(expiry: Expiry, key = "k") {
  return { kind: "touch", key, expiry } as const;
}

export function increment(key = "k") {
  return { kind: "increment", key, amount: 1n, contentType: "x" } as const;
}

/** Returns the comparison that a key has a revision. */
export function hasRevision(key: string, revision: number) {
  return { target: "revision", key, operator: "=", revision } as const;
}

export function numbered(count: number, prefix = "k"): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}${i}`);
}

export function createPrincipal(roles = "read write", more: Partial<Principal> = {}): Principal {
  const limits = { prefixes: undefined, requestsPerSecond: undefined, concurrency: undefined };
  return { name: "app", roles: new Set(roles.split(" ") as Role[]), ...limits, ...more };
}

/** Returns a client whose connection records push messages, and "closed" when it is closed. */
export function createClient(id = 1, isClusterMode = false) {
  const pushes: unknown[] = [];
  const client = new Client(id, "client:1", "node:1", isClusterMode, 0, {
    ...NO_CONNECTION,
    isRemote: false,
    push: ({ items }) => void pushes.push(items),
    close: () => void pushes.push("closed"),
  });
  return { client, pushes };
}

/** Returns a reply whose encoding has this size, without the cost of building it. */
export function sizedReply(sizeBytes: number): EncodedReply {
  return new EncodedReply("x".repeat(sizeBytes), false);
}

/** The server's end of a connection. */
export class FakeSocket {
  readonly remote = "client:1";
  /** The text of each write, or the length of a long write. */
  readonly written: (string | number)[] = [];
  isClosed = false;
  /** Promise that each write awaits. */
  gate: Promise<unknown> | undefined;
  #unread = "";
  #wake = () => {};

  /** Receives text from the client, and lets the server react to it. */
  async receive(text: string): Promise<void> {
    this.#unread += text;
    this.#wake();
    await runTurns(3);
  }

  async read(into: Uint8Array): Promise<number | null> {
    while (this.#unread === "" && !this.isClosed) {
      await new Promise<void>((wake) => this.#wake = wake);
    }
    if (this.isClosed) return null;
    const bytes = bytesFromLatin1(this.#unread.slice(0, into.length));
    this.#unread = this.#unread.slice(bytes.length);
    into.set(bytes);
    return bytes.length;
  }

  async write(bytes: Uint8Array): Promise<void> {
    this.written.push(bytes.length > 200 ? bytes.length : latin1FromBytes(bytes));
    await this.gate;
  }

  close(): void {
    this.isClosed = true;
    this.#wake();
  }
}
