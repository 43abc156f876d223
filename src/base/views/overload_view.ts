// The state of a node's admission gate, as the node reports it and the tools show it.

/** The state of a node at which requests have waited in the last seconds. */
export interface OverloadView {
  /** Number of requests that are waiting now. */
  readonly waiting: number;
  /** Recent time that a request has waited. */
  readonly delayMs: number;
  /** Number of requests that were rejected since the node started. */
  readonly rejected: number;
}

export function describeOverload({ waiting, delayMs, rejected }: OverloadView): string {
  return `${waiting} waiting, for about ${delayMs} ms; ${rejected} rejected since its start`;
}
