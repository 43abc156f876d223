// The `check` command for transactional histories: reads a file, checks it and prints the
// anomalies.

import { writeFileSync } from "node:fs";
import { escapeControls } from "../escape.ts";
import { HistoryDecoder } from "../history/decoder.ts";
import { logEvents } from "../history/logs.ts";
import { detectFormat, type Format } from "../history/parse.ts";
import { HistoryError } from "../history/types.ts";
import { buildRecord } from "../transactions/events.ts";
import {
  type Anomaly,
  checkTransactions,
  type TransactionModel,
  type TransactionOptions,
  type TransactionVerdict,
} from "../transactions/mod.ts";
import { renderTransactionsPage } from "../transactions/page.ts";
import { TransactionReader } from "../transactions/reader.ts";
import type { ColumnarHistory } from "../transactions/columnar_history.ts";
import { describePass, describeTransaction } from "../transactions/format.ts";
import { openHistory } from "./files.ts";
import type { CliOptions } from "./options.ts";

/** Number of examples printed per anomaly type. */
const SHOWN_MAX = 1;

/** Formats whose events are log lines instead of maps. */
const LOGGED: ReadonlySet<Format> = new Set(["jepsen-txt", "porcupine-etcd"]);

/**
 * Returns whether a history that begins with `start` is in a log format.
 *
 * @throws HistoryError if `format` contradicts the content.
 */
function isLogged(start: string, format: Format | undefined): boolean {
  if (format !== undefined && LOGGED.has(format)) return true;
  let detected: Format;
  try {
    detected = detectFormat(start);
  } catch {
    return false;
  }
  if (format === undefined) return LOGGED.has(detected);
  if (isJson(detected) !== isJson(format)) {
    throw new HistoryError(
      `--format ${format} does not match the history, which looks like ${detected}`,
    );
  }
  return false;
}

function isJson(format: Format): boolean {
  return format === "json" || format === "ndjson";
}

/**
 * Reads a transactional history.
 *
 * @throws HistoryError if the history is malformed, or a system error if the file cannot be read.
 */
export async function readTransactions(
  path: string,
  model: TransactionModel,
  format?: Format,
): Promise<ColumnarHistory> {
  const reader = new TransactionReader(model);
  const logged: string[] = [];
  const decoder = new HistoryDecoder();
  let isLog: boolean | undefined;
  for await (const chunk of openHistory(path)) {
    isLog ??= isLogged(new TextDecoder().decode(chunk), format);
    if (isLog) logged.push(decoder.decode(chunk));
    else reader.push(chunk);
  }
  if (!isLog) return reader.end();
  const events = logEvents(logged.join("")).map((event) => {
    decoder.requireIntact([event.value], event.line);
    return event;
  });
  return buildRecord(events, model);
}

/** Checks the history at `path`, prints the verdict, and writes the HTML report if requested. */
export async function checkTransactionsFile(
  path: string,
  options: TransactionOptions,
  { json, html, format }: Pick<CliOptions, "json" | "html" | "format">,
): Promise<TransactionVerdict> {
  const verdict = checkTransactions(await readTransactions(path, options.model, format), options);
  console.log(
    json
      ? escapeControls(JSON.stringify({ file: path, ...verdict }))
      : reportTransactions(path, verdict),
  );
  if (html !== undefined) writeFileSync(html, renderTransactionsPage(verdict, path));
  return verdict;
}

/** Formats the verdict as terminal text. */
export function reportTransactions(file: string, verdict: TransactionVerdict): string {
  const { transactionCount, failedCount, unknownOutcomeCount, elapsedMs, counts } = verdict;
  const head = {
    legal: "legal, consistent with",
    illegal: "illegal, not",
    unknown: "unknown whether",
  }[verdict.verdict];
  const lines = [
    `${file}: ${head} ${verdict.consistency} (${transactionCount} transactions, ` +
    `${failedCount} failed, ${unknownOutcomeCount} of unknown outcome, ` +
    `${elapsedMs.toFixed(elapsedMs < 10 ? 1 : 0)} ms)`,
  ];
  if (verdict.verdict === "legal") lines.push(`  ${describePass(verdict)}`);
  const list = (types: readonly (keyof typeof counts)[]) =>
    types.map((type) => `${type} (${counts[type]})`).join(", ");
  if (verdict.anomalyTypes.length > 0) lines.push(`  Found: ${list(verdict.anomalyTypes)}`);
  if (verdict.allowedTypes.length > 0) {
    lines.push(`  Found and allowed by ${verdict.consistency}: ${list(verdict.allowedTypes)}`);
  }
  if (verdict.not.length > 0) {
    lines.push(`  Ruled out: ${verdict.not.join(", ")}, and everything stronger`);
  }
  lines.push(`  Strongest models not ruled out: ${verdict.strongest.join(", ") || "none"}`);
  for (const { text } of verdict.remarks) lines.push(`  Note: ${text}`);
  const shown = new Map<string, number>();
  for (const anomaly of verdict.anomalies) {
    const before = shown.get(anomaly.type) ?? 0;
    shown.set(anomaly.type, before + 1);
    if (before < SHOWN_MAX) lines.push("", ...formatAnomaly(anomaly).map((line) => `  ${line}`));
  }
  return lines.map(escapeControls).join("\n");
}

function formatAnomaly({ type, text, transactions, cycle, smallest }: Anomaly): string[] {
  const lines = [`${type}: ${text}`];
  if (smallest === false) lines.push("A smaller example may exist: the search reached its limit.");
  transactions.forEach((transaction, i) =>
    lines.push(`  T${i + 1}  ${describeTransaction(transaction)}`)
  );
  for (const { text } of cycle ?? []) lines.push(`  - ${text}`);
  return lines;
}
