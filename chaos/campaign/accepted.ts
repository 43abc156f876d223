// Reads the file of `--accept`: a JSON list of known findings, as `findings.json` names them.

import { resolve } from "node:path";
import { UsageError } from "../base/flag_values.ts";
import { userFolder } from "../systems/program/command.ts";
import { type FindingName, isNamed } from "./finding_name.ts";

const FIELDS = ["system", "workload", "anomaly"] as const;

function parseEntry(entry: Record<string, string>, place: string): FindingName {
  const missing = FIELDS.find((name) => typeof entry[name] !== "string" || entry[name] === "");
  if (missing !== undefined) throw new UsageError(`${place} needs the string "${missing}"`);
  const { system, workload, anomaly } = entry;
  if (isNamed(anomaly)) return { system, workload, anomaly };
  throw new UsageError(
    `${place} is an unnamed anomaly, which could be any bug. ` +
      "Let the workload's check return { anomaly, message }",
  );
}

/** @throws UsageError */
export function readAcceptedFindings(file: string): FindingName[] {
  const failure = `Cannot use --accept ${file}`;
  let parsed: unknown;
  try {
    const bytes = Deno.readFileSync(resolve(userFolder(), file));
    // The decoder drops a byte order mark.
    parsed = JSON.parse(new TextDecoder().decode(bytes));
  } catch (cause) {
    const kind = cause instanceof SyntaxError ? "it is not JSON in UTF-8: " : "";
    throw new UsageError(`${failure}: ${kind}${(cause as Error).message}`);
  }
  const entries = Array.isArray(parsed) ? parsed : Object(parsed).findings;
  if (!Array.isArray(entries)) {
    throw new UsageError(`${failure}: it must be a list of { "system", "workload", "anomaly" }`);
  }
  return entries.map((entry, i) => parseEntry(Object(entry), `${failure}: entry ${i + 1}`));
}
