// Control protocol of the proxy process: newline-delimited JSON, with
// requests on the proxy's stdin and responses, in the same order, on its stdout. The proxy exits
// when stdin closes.

import type { LinkCounters, LinkEffect, LinkSites } from "./types.ts";

/** Configuration of one proxied link. */
export interface ProxiedLink {
  readonly from: string;
  readonly to: string;
  /** HOST:PORT to listen on. */
  readonly listen: string;
  /** HOST:PORT to forward each connection to. */
  readonly target: string;
  /** True if the stream from dialler to acceptor consists of Pontoon peer frames. */
  readonly framed: boolean;
  /** HTTP header that identifies the dialler. Set when several links share `listen`. */
  readonly dialler?: { readonly header: string; readonly value: string };
  /** The link's distance, to which any fault is added. Not for links that share `listen`. */
  readonly sites?: LinkSites;
}

/** First message from the proxy, sent when every link is listening. */
export interface ProxyReady {
  readonly ready: true;
}

export type ProxyRequest =
  | {
    readonly do: "set";
    /** Indexes into the list of links. */
    readonly links: readonly number[];
    readonly effect: LinkEffect | undefined;
  }
  | { readonly do: "count"; readonly links: readonly number[] };

export type ProxyResponse =
  | { readonly ok: true; readonly counters?: LinkCounters }
  | { readonly ok: false; readonly reason: string };

export type MutableCounters = { -readonly [Name in keyof LinkCounters]: LinkCounters[Name] };

export function noCounters(): MutableCounters {
  return {
    forwardedBytes: 0,
    swallowedBytes: 0,
    heldBytes: 0,
    delayedBytes: 0,
    resets: 0,
    repeatedFrames: 0,
    lateFrames: 0,
    refusedConnections: 0,
  };
}

/** Adds `more` to `sum`. */
export function addCounters(sum: MutableCounters, more: LinkCounters): void {
  for (const name of Object.keys(sum) as (keyof LinkCounters)[]) sum[name] += more[name];
}
