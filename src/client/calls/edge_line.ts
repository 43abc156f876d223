// Recognizes the errors in which an edge proxy says that its line to the cluster has failed. They
// come from a healthy proxy, and so are no sign of life of the cluster. The texts are those of the
// first proxies, and must not change.

import { PontoonError } from "../error.ts";

/** Part of the detail of a request that the proxy has not sent, and of one that got no response. */
export const LINE_DOWN = "the edge proxy cannot reach its cluster";
export const LINE_LOST = "the edge proxy got no response from its cluster";

export function isLineError(error: unknown): boolean {
  const detail = error instanceof PontoonError ? error.problem?.detail : undefined;
  return typeof detail === "string" && (detail.includes(LINE_DOWN) || detail.includes(LINE_LOST));
}
