// The report that an edge proxy sends with each poll, and its encoding in a header.

export const EDGE_REPORT_HEADER = "pontoon-edge";

/** The reasons why a proxy's copy lacks something that its cluster has. */
export const EDGE_PROBLEMS = [
  "unreachable",
  "refused",
  "too-old",
  "other-cluster",
  "loading",
  "memory-full",
  "disk-full",
  "behind",
  "incomplete",
] as const;
export type EdgeProblem = typeof EDGE_PROBLEMS[number];

/** The problems that a report can have. "stopped" marks a proxy's last report. */
export const REPORTED_PROBLEMS = [...EDGE_PROBLEMS, "stopped"] as const;
type ReportedProblem = typeof REPORTED_PROBLEMS[number];

/** The nearest words that a node of 0.10.0 knows. It would take any other for "following". */
const OLDER_WORDS: Partial<Record<ReportedProblem, string>> = {
  behind: "loading",
  incomplete: "-",
  stopped: "unreachable",
};

export interface OutboxReport {
  /** Number of entries that wait for their delivery. */
  readonly pending: number;
  /** Age of the oldest of them, or 0. */
  readonly oldestAgeMs: number;
  /** Number of rejections that nobody has retried or dropped. Undefined until it is counted. */
  readonly rejected?: number | undefined;
  /** Whether the outbox has stored the last submission, and so is neither full nor broken. */
  readonly accepting: boolean;
  /** Why the delivery is paused: a word of `outbox_keys.ts`, or an error code of the cluster. */
  readonly problem?: string | undefined;
  /** What an order to resume must name. Undefined if the pause takes no order. */
  readonly incident?: string | undefined;
}

export interface EdgeReport {
  /** The proxy's `--name`. */
  readonly name: string;
  readonly version: string;
  /** Upper bound on the age of the copy. It is null until a started proxy has caught up. */
  readonly ageMs: number | null;
  /** Whether a whole copy is on disk, and the disk takes its changes. */
  readonly durable: boolean;
  readonly problem?: ReportedProblem | undefined;
  /** Number of keys in the copy. A proxy or a node of 0.10.0 omits it. */
  readonly keys?: number | undefined;
  readonly outbox?: OutboxReport | undefined;
}

/** A report as a node has received it. */
export interface HeardEdge extends EdgeReport {
  /** Name of the proxy's token, if the cluster requires one. */
  readonly token?: string | undefined;
  /** Time since the report arrived. */
  readonly reportAgeMs: number;
}

/** The response of `GET /cluster/edges`. */
export interface EdgesView {
  readonly edges: readonly HeardEdge[];
  /** Names of the members whose reports are missing. */
  readonly unknown: readonly string[];
}

/** The response of `POST /cluster/edges/forget`. */
export interface ForgetResult {
  /** Number of proxies that had the name. */
  readonly count: number;
  /** Names of the members that have not confirmed it. */
  readonly unknown: readonly string[];
}

/** Age above which a report means silence. It is more than two of a proxy's longest polls. */
export const EDGE_SILENT_MS = 120_000;

/** Age from which pending entries are a backlog, and not merely on their way. */
const BACKLOG_AGE_MS = 1000;

export function describeEdgeState(edge: HeardEdge): "following" | "silent" | ReportedProblem {
  const isSilent = edge.reportAgeMs > EDGE_SILENT_MS && edge.problem !== "stopped";
  return isSilent ? "silent" : edge.problem ?? "following";
}

/** Returns whether a proxy has stopped or is silent. */
export function isEdgeAbsent(edge: HeardEdge): boolean {
  return edge.problem === "stopped" || edge.reportAgeMs > EDGE_SILENT_MS;
}

/** Returns the age of a proxy's copy. That of an absent proxy has grown since its last report. */
export function findCopyAgeMs(edge: HeardEdge): number | undefined {
  if (edge.ageMs === null) return undefined;
  return edge.ageMs + (isEdgeAbsent(edge) ? edge.reportAgeMs : 0);
}

/** Returns whether the cluster should hear of an outbox's status before the next regular report. */
export function isNewsworthy(reported: OutboxReport | undefined, status: OutboxReport): boolean {
  if (reported === undefined) return false;
  const isBacklogOver = reported.oldestAgeMs > BACKLOG_AGE_MS && status.pending === 0;
  const fields = ["rejected", "accepting", "problem", "incident"] as const;
  return isBacklogOver || fields.some((field) => reported[field] !== status[field]);
}

export function encodeEdgeReport(report: EdgeReport): string {
  const { name, version, ageMs, durable, problem, keys, outbox } = report;
  const olderWord = problem && OLDER_WORDS[problem];
  const words = [name, version, ageMs, Number(durable), olderWord ?? problem, keys];
  if (olderWord || outbox) words.push(problem);
  if (outbox !== undefined) {
    const { pending, oldestAgeMs, rejected, accepting, problem, incident } = outbox;
    words.push(pending, oldestAgeMs, rejected, Number(accepting), problem, incident);
  }
  return words.map((word) => word ?? "-").join(" ");
}

function parseCount(word = ""): number | undefined {
  return /^\d{1,15}$/.test(word) ? Number(word) : undefined;
}

function decodeOutboxReport(words: readonly string[]): OutboxReport | undefined {
  const [pending, oldestAgeMs = 0, rejected] = words.slice(0, 3).map(parseCount);
  if (pending === undefined) return undefined;
  const [problem, incident] = words.slice(4).map((word) => /^\w[\w-]{0,31}$/.exec(word)?.[0]);
  return { pending, oldestAgeMs, rejected, accepting: words[3] !== "0", problem, incident };
}

function findProblem(word: string | undefined): ReportedProblem | undefined {
  return REPORTED_PROBLEMS.find((known) => known === word);
}

/** Returns undefined if the header is malformed. Later versions may append fields. */
export function decodeEdgeReport(header: string): EdgeReport | undefined {
  const words = header.split(" ", 13);
  const [name, version = "", age = "", durable, olderWord, keys, problem] = words;
  if (
    ![name, version].every((word) => /^[\w.+-]{1,64}$/.test(word)) || !/^(?:-|\d{1,15})$/.test(age)
  ) {
    return undefined;
  }
  const outbox = decodeOutboxReport(words.slice(7));
  return {
    name,
    version,
    ageMs: age === "-" ? null : Number(age),
    durable: durable === "1",
    problem: findProblem(problem) ?? findProblem(olderWord),
    keys: parseCount(keys),
    ...outbox && { outbox },
  };
}
