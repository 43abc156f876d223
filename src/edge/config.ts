// The configuration of an edge proxy, and what it needs from its environment.

import type { AccessPolicy } from "../http/access/mod.ts";
import type { Address, HttpClient, Platform } from "../platform/ports.ts";
import type { Key } from "../store/types.ts";

export interface EdgeConfig {
  /** Name under which the proxy reports to home, the cluster that it copies. */
  readonly name: string;
  /** Base URLs of home's nodes or load balancers. */
  readonly upstreams: readonly string[];
  readonly prefixes: readonly Key[];
  readonly http: Address;
  readonly redisStale: Address | undefined;
  /** Size that all copies may have together, as `measureRecord` counts it. */
  readonly memoryMaxBytes: number;
  /** Returns the token with which the proxy reads its prefixes. Undefined if home needs none. */
  readonly upstreamToken: (() => string) | undefined;
  /** The rules for local callers. */
  readonly access: AccessPolicy;
}

export interface EdgePlatform
  extends Pick<Platform, "clock" | "random" | "disk" | "clients" | "http" | "log" | "digest"> {
  readonly httpClient: HttpClient;
}
