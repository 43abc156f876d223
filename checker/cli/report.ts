// Formats a linearizability verdict as terminal text or as JSON.

import { escapeControls } from "../escape.ts";
import type { ParsedHistory } from "../history/parse.ts";
import { isKnown, type Operation } from "../history/types.ts";
import {
  type AnyModel,
  type AnyNondeterministicModel,
  deterministic,
  preprocessHistory,
} from "../models/model.ts";
import { takesInit } from "../models/registry.ts";
import { formatCounts, summarizeAnomalies } from "../verdict/anomalies.ts";
import { buildRows } from "../verdict/rows.ts";
import type { Verdict } from "../verdict/types.ts";

/** Maximum number of counterexample operations printed as text. */
const LISTED_MAX = 60;
/** The unit that a model checks separately, unless that is a key. */
const PARTITION_NOUNS: Readonly<Record<string, string>> = {
  "kv-txn": "key group",
  "append-kv-whole": "key group",
  "bank": "part",
  "counter": "part",
  "total-queue": "part",
};
const INIT_HINT =
  "No write had completed by then. If the system started with data, pass it as --init.";
const COUNTER_NOTE =
  "Only bounds were checked: a read between them passes, even if no order of the additions gives it.";

export function reportText(
  file: string,
  history: ParsedHistory,
  model: AnyModel | AnyNondeterministicModel,
  verdict: Verdict,
): string {
  const { length } = verdict.partitions;
  const noun = (PARTITION_NOUNS[model.name] ?? "key") + (length === 1 ? "" : "s");
  const head = `${file}: ${verdict.verdict} (${verdict.operationCount} operations, ` +
    `${verdict.unknownOutcomeCount} of unknown outcome, ${length} ${noun}, ` +
    `${verdict.elapsedMs.toFixed(verdict.elapsedMs < 10 ? 1 : 0)} ms)`;
  const lines = [head];
  if (verdict.reason !== undefined) lines.push(`  ${verdict.reason}`);
  const { counterexample } = verdict;
  const operations = counterexample === undefined
    ? []
    : preprocessHistory(history.operations, model);
  const summary = counterexample &&
    summarizeAnomalies(deterministic(model), operations, counterexample, history.failed);
  if (summary !== undefined) {
    const counts = formatCounts(summary);
    lines.push(`  ${summary.headline}`, ...counts === undefined ? [] : [`  ${counts}`]);
    if (summary.mayBeInitial && takesInit(model.name)) lines.push(`  ${INIT_HINT}`);
  }
  if (history.nilReadCount > 0) lines.push(`  ${nilNote(history)}`);
  const blank = history.nil === "absent" ? history.operations.filter(isBlankRead) : [];
  if (blank.length > 0) {
    lines.push(
      `  Completed reads without a value match any value: ${blank.length}, ` +
        `the first in line ${blank[0]!.line}`,
    );
  }
  if (model.brokenInvariant !== undefined) {
    if (verdict.verdict === "linearizable") {
      lines.push(
        `  The invariants of ${model.name} hold. This model does not search for an order.`,
        ...model.name === "counter" ? [`  ${COUNTER_NOTE}`] : [],
      );
    }
  } else if (counterexample !== undefined) {
    lines.push(
      `  ${counterexample.minimal ? "Minimal illegal" : "Illegal"} sub-history` +
        `${counterexample.verified ? ", verified" : ""}:`,
    );
    const rows = buildRows(
      model as AnyModel,
      operations,
      counterexample,
      LISTED_MAX,
      summary?.operations,
    );
    for (const { mark, text, why } of rows) {
      lines.push(`  ${mark} ${text}${why === "" ? "" : `: ${why}`}`);
    }
    const more = counterexample.operations.length - LISTED_MAX;
    if (more > 0) lines.push(`    and ${more} more`);
  }
  return lines.map(escapeControls).join("\n");
}

function isBlankRead(operation: Operation): boolean {
  return operation.output === undefined && isKnown(operation) &&
    (operation.input as { readonly f?: unknown } | null)?.f === "read";
}

/** Describes how reads of null were interpreted and how to select the other interpretation. */
function nilNote({ nil, nilReadCount }: ParsedHistory): string {
  const reads = nilReadCount === 1 ? "1 read of null" : `${nilReadCount} reads of null`;
  return nil === "unknown"
    ? `${reads} treated as matching any value; use --nil absent to treat null as the value`
    : `${reads} treated as the value null; use --nil unknown to let null match any value`;
}

/** Returns one line of JSON. Each order is an array of indexes into the parsed operations. */
export function reportJson(
  file: string,
  { nil, nilReadCount }: ParsedHistory,
  verdict: Verdict,
): string {
  const json = JSON.stringify(
    { file, ...verdict, nil, nilReadCount },
    (_key, value) => value instanceof Int32Array ? [...value] : value,
  );
  return escapeControls(json);
}
