// Public types of `openLocal()`. The build copies this file into the package's declarations, so it
// must contain only types.

import type { ConnectOptions, Kv } from "../client/mod.ts";

/** Settings of the local node. All other options are passed to `connect()`. */
export interface LocalOptions extends ConnectOptions {
  /**
   * Data directory, which is created if it is missing and kept afterwards. The default is a
   * temporary directory that is deleted when the node stops.
   */
  readonly dir?: string | URL | undefined;
  /** Number of partitions of a new store, from 1 to 1,024. The default is 8. */
  readonly partitions?: number | undefined;
  /** Time allowed for the node to start and load its data. The default is 60,000. */
  readonly startTimeoutMs?: number | undefined;
}

/** A client that owns its node. `close()` also stops the node and waits for it to exit. */
export type LocalKv = Kv & {
  /** URL of the node's HTTP API and dashboard, to which other clients can connect. */
  readonly url: string;
  /** Absolute path of the data directory. */
  readonly dir: string;
};

/**
 * Starts a single Pontoon node in a child process, on free loopback ports, and returns a client
 * that is connected to it. The node stops when the client is closed or this process ends.
 *
 * @example
 * ```ts
 * await using kv = await openLocal();
 * await kv.set("greeting", "hello");
 * ```
 *
 * @param options the settings, or only the data directory
 * @throws if the node cannot start, for example because another node uses the directory
 */
export type OpenLocal = (options?: LocalOptions | string | URL) => Promise<LocalKv>;
