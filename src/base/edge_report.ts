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

export function encodeEdgeReport(report: EdgeReport): string {
  const { name, version, ageMs, durable, problem, keys } = report;
  const olderWord = problem && OLDER_WORDS[problem];
  const words = [name, version, ageMs ?? "-", durable ? 1 : 0, olderWord ?? problem ?? "-"];
  return [...words, keys ?? "-", ...olderWord ? [problem] : []].join(" ");
}

function findProblem(word: string | undefined): ReportedProblem | undefined {
  return REPORTED_PROBLEMS.find((known) => known === word);
}

/** Returns undefined if the header is malformed. Later versions may append fields. */
export function decodeEdgeReport(header: string): EdgeReport | undefined {
  const [name, version = "", age = "", durable, olderWord, keys = "", problem] = header.split(
    " ",
    7,
  );
  if (
    ![name, version].every((word) => /^[\w.+-]{1,64}$/.test(word)) || !/^(?:-|\d{1,15})$/.test(age)
  ) {
    return undefined;
  }
  return {
    name,
    version,
    ageMs: age === "-" ? null : Number(age),
    durable: durable === "1",
    problem: findProblem(problem) ?? findProblem(olderWord),
    keys: /^\d{1,15}$/.test(keys) ? Number(keys) : undefined,
  };
}
