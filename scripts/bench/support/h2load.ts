// Runs the h2load load generator (Debian's nghttp2-client) and parses its results.

import { run } from "../../support/run.ts";

export interface Load {
  readonly url: string;
  /** Additional paths on the same host, requested round-robin. */
  readonly paths?: readonly string[];
  readonly connections: number;
  readonly seconds: number;
  readonly http1: boolean;
  /** Concurrent requests per connection. Default: 1. */
  readonly streams?: number;
  readonly method?: "PUT";
  readonly bodyFile?: string;
  readonly headers?: readonly string[];
}

export interface LoadResult {
  readonly perSecond: number;
  /** Estimated number of successful requests, including the warm-up. */
  readonly requests: number;
  /** Mean request latency, as printed by h2load. */
  readonly mean: string;
  readonly failed: number;
}

const WARM_UP_SECONDS = 1;

/**
 * Runs h2load against one address. Throws if h2load itself fails, and counts failed requests in
 * `failed`.
 */
export async function h2load(load: Load): Promise<LoadResult> {
  const args = ["-c", String(load.connections), "-t", "1", "-m", String(load.streams ?? 1)];
  args.push("-D", String(load.seconds), "--warm-up-time", String(WARM_UP_SECONDS));
  if (load.http1) args.push("--h1");
  if (load.method !== undefined) args.push("-H", `:method: ${load.method}`);
  if (load.bodyFile !== undefined) args.push("-d", load.bodyFile);
  for (const header of load.headers ?? []) args.push("-H", header);
  const text = await run("h2load", [...args, load.url, ...(load.paths ?? [])]);
  const count = (pattern: RegExp) => Number(pattern.exec(text)?.[1] ?? NaN);
  const succeeded = count(/status codes: (\d+) 2xx/);
  const failed = count(/(\d+) failed/) + count(/, (\d+) 4xx/) + count(/, (\d+) 5xx/);
  if (!Number.isFinite(succeeded)) throw new Error(`h2load failed: ${text}`);
  const mean = /time for request:\s+\S+\s+\S+\s+(\S+)/.exec(text)?.[1] ?? "?";
  const perSecond = succeeded / load.seconds;
  const requests = perSecond * (load.seconds + WARM_UP_SECONDS);
  return { perSecond, requests, mean, failed };
}
