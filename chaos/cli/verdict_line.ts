// Formats the verdict of one run for the terminal.

import { number } from "../base/numbers.ts";
import type { Evidence } from "../campaign/evidence.ts";
import { READY_CHECK } from "../check/coverage_checks.ts";
import { faultsText } from "../report/format.ts";
import { formatRecheckCommand } from "../report/recheck.ts";

export function formatVerdictLine({ run, outcome, isPass, reason }: Evidence, dir: string): string {
  const { results, isCanary } = run;
  const { ok, fail, info } = results.counts;
  const ownWord = outcome === "violation" ? "VIOLATION" : outcome;
  const word = isCanary ? (isPass ? "caught" : "CANARY MISSED") : ownWord;
  const totals = `${number(ok)} ok, ${number(fail)} failed, ${number(info)} unknown, ` +
    faultsText(results);
  const lines = results.valid === true || isCanary
    ? [totals]
    : results.valid === false
    ? [results.reason, totals]
    : [`${totals}; ${results.reason}`];
  if (reason !== results.reason) lines.push(reason);
  if (isCanary && results.valid === false) {
    lines.push(`The canary is a deliberately buggy store. ${results.sentence}`);
  }
  const unready = results.gates.find(({ name }) => name === READY_CHECK)?.detail;
  if (unready !== undefined && !results.reason.includes(unready)) {
    lines.push(`A node was not ready: ${unready}`);
  }
  if (results.passed?.length) lines.push(`Workloads that passed: ${results.passed.join(", ")}`);
  const waived = Object.entries(results.waived ?? {});
  if (waived.length > 0) {
    lines.push(`Checks waived: ${waived.map(([name, count]) => `${count} × ${name}`).join(", ")}`);
  }
  if (results.faults.some(({ isGuess }) => isGuess)) {
    lines.push("No leader was reported, so faults on the leader took the nodes in turn.");
  }
  if (results.valid === false && !isCanary && results.recheck?.length) {
    lines.push(`Check its history again: ${formatRecheckCommand(dir, results.options)}`);
  }
  const stats = (results.figures ?? []).map(({ label, value, note }) =>
    `${label}: ${value} (${note})`
  );
  return `${word}: ${results.name}: ${[...lines, ...stats, `${dir}/index.html`].join("\n  ")}`;
}
