// The sender of a stream of log entries or snapshot pieces, as the link that it waits for sees it.

export interface BulkSender {
  /** Monotonic time since which its data has waited. The oldest data goes first. */
  readonly waitingSinceMs: number;
  /** Whether all its data fits one small message, which may pass older data. */
  readonly isQuiet: boolean;
  /** Gives the sender its turn, in which it must ask again. It is also called if the link fails. */
  resume(): void;
}
