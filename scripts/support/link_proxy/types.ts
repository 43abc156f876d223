// Links between the nodes of a cluster, and the faults that they can suffer.

/**
 * A directed link: the connections from `from` to `to`, responses included. The endpoint `client`
 * represents all clients.
 */
export interface Link {
  readonly from: string;
  readonly to: string;
}

/** A distant place with one line to the voters. */
export interface Site {
  readonly name: string;
  /** Round trip to the voters. */
  readonly roundTripMs: number;
  /** Bandwidth of each direction of the line, which all of the site's connections share. */
  readonly bytesPerSecond?: number;
}

/** The sites of a link's ends. An end without a site is with the voters. */
export interface LinkSites {
  readonly from?: Site;
  readonly to?: Site;
}

/** A fault on a link. */
export type LinkEffect =
  /** Silently drops all bytes in `direction`. "forward" is from the dialler to the acceptor. */
  | {
    readonly kind: "blackhole";
    readonly direction?: "both" | "forward" | "backward";
    /** Chance that a connection's loss starts with a given chunk. Default: it starts at once. */
    readonly onsetChance?: number;
  }
  /** Buffers all bytes and delivers them in order when the effect ends. */
  | { readonly kind: "hold" }
  /** Resets open connections, and new ones as soon as they are accepted. */
  | { readonly kind: "reset" }
  /** Delays each chunk by `delayMs` plus up to `jitterMs`, and optionally limits the bandwidth. */
  | {
    readonly kind: "slow";
    readonly delayMs: number;
    readonly jitterMs: number;
    readonly bytesPerSecond?: number;
    /** If true, only the data from the node that opened the connection is delayed. */
    readonly isForwardOnly?: boolean;
    /** Packet loss as TCP hides it: with this chance, a chunk and its successors arrive late. */
    readonly resend?: { readonly chance: number; readonly afterMs: number };
  }
  /** Drops packets with probability `chance`. Not supported by the proxy. */
  | { readonly kind: "loss"; readonly chance: number }
  /**
   * Resets connections at random intervals with the mean `meanMs`. With probability `replyLoss`, it
   * also resets a connection in place of forwarding data to the node that opened it.
   */
  | { readonly kind: "flaky"; readonly meanMs: number; readonly replyLoss?: number }
  /**
   * Duplicates Raft frames with probability `twice`, and replays them later on another connection
   * with probability `late`. Resets the link about every `renewMs` to create new connections.
   */
  | {
    readonly kind: "repeat";
    readonly twice: number;
    readonly late: number;
    readonly renewMs: number;
  };

/** Cumulative counters of a link. */
export interface LinkCounters {
  readonly forwardedBytes: number;
  readonly swallowedBytes: number;
  readonly heldBytes: number;
  readonly delayedBytes: number;
  readonly resets: number;
  readonly repeatedFrames: number;
  readonly lateFrames: number;
  /** Connections that were opened while the link was blocked. */
  readonly refusedConnections: number;
}

/** Fault injection on the links of a running system. Each link has at most one effect at a time. */
export interface Links {
  readonly net: "proxy" | "netns" | "hosts";
  readonly all: readonly Link[];
  /** Replaces the effect on `links` and resolves when it is active. Undefined heals the links. */
  set(links: readonly Link[], effect: LinkEffect | undefined): Promise<void>;
  heal(): Promise<void>;
  /**
   * True if all communication uses these links, so that a fault is effective even without traffic.
   */
  readonly isWhole?: boolean;
  /** Returns the counters summed over `links`. */
  counters(links: readonly Link[]): Promise<LinkCounters>;
  close(): Promise<void>;
}
