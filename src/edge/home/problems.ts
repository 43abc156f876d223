// The reasons why a copy lacks something that home has, and what an operator can do about each.

import type { EdgeProblem } from "../../base/edge_report.ts";

export const REMEDIES: Readonly<Record<EdgeProblem, string>> = {
  unreachable: "check the line, --upstream, --ca and the cluster's health; the proxy keeps trying",
  refused:
    "give the token of --upstream-token-file the role read for every --prefix, and see the log",
  "too-old": "upgrade the cluster's nodes to the version of this proxy",
  "other-cluster":
    "if that cluster replaces the old one, restart its nodes with --succeeds and the " +
    "old cluster's ID; otherwise correct --upstream",
  loading: "wait until the load is complete",
  "memory-full": "raise --memory-max, or delete keys of the prefixes",
  "disk-full": "free space on the disk of --data, or repair it",
  behind: "wait, widen the line, or copy prefixes that change less; upgrade any older nodes",
  incomplete: "split the collections that the log names into parts of less than 1 MiB",
};

export class FollowError extends Error {
  override name = "FollowError";
  readonly problem: EdgeProblem;

  constructor(problem: EdgeProblem, message: string) {
    super(message);
    this.problem = problem;
  }
}

/** Home no longer has the changes after a cursor, so the prefix must be loaded anew. */
export class OutrunError extends FollowError {
  constructor(message: string) {
    super("loading", message);
  }
}

/** Nothing has arrived from an address for too long. */
export class SilenceError extends FollowError {
  constructor(url: string) {
    super("unreachable", `${url} does not respond`);
  }
}

export function toFollowError(error: unknown): FollowError {
  if (error instanceof FollowError) return error;
  return new FollowError("unreachable", error instanceof Error ? error.message : String(error));
}

/** Converts a problem document of home, from a response or from the `error` event of a poll. */
export function decodeRejection(text: string): FollowError {
  const { code, detail } = JSON.parse(text);
  const message = `${code}: ${detail}`;
  if (code === "history-gone" || code === "invalid-cursor") return new OutrunError(message);
  if (code === "invalid-parameter") {
    return new FollowError("too-old", `the cluster is too old for an edge proxy (${message})`);
  }
  const isRefusal = code === "unauthorized" || code === "forbidden" || code === "misdirected" ||
    code === "rate-limited";
  return new FollowError(isRefusal ? "refused" : "unreachable", message);
}
