// Implements `endpoint settings`, and the warning of `status` about settings that differ.

import { compareNames } from "../../base/names.ts";
import type { SettingsView, SettingValue } from "../../base/views/settings_view.ts";
import type { Context } from "../context.ts";
import { type NodeResponse, queryCluster } from "../endpoints.ts";
import { EXIT, Exit } from "../exit.ts";
import { printable, tableLines } from "../format.ts";

type NodeValue = readonly [node: string, value: string];

/** Returns the names of the nodes that have each value. The most common value comes first. */
function groupByValue(values: readonly NodeValue[]): [value: string, nodes: string][] {
  const sorted = values.toSorted(([a], [b]) => compareNames(a, b));
  return [...Map.groupBy(sorted, ([, value]) => value)]
    .sort(([, a], [, b]) => b.length - a.length)
    .map(([value, group]) => [value, group.map(([node]) => node).join(",")]);
}

/** Groups the nodes' values by flag. A flag that a node's version lacks has no value there. */
function groupByFlag<Value>(
  nodes: readonly (readonly [node: string, values: Readonly<Record<string, Value>>])[],
  format: (value: Value) => string,
): Map<string, NodeValue[]> {
  const byFlag = new Map<string, NodeValue[]>();
  for (const [node, values] of nodes) {
    for (const [flag, value] of Object.entries(values)) {
      byFlag.set(flag, [...byFlag.get(flag) ?? [], [node, format(value)]]);
    }
  }
  return byFlag;
}

function formatValue(value: SettingValue): string {
  return printable(String(value ?? "")) || "-";
}

export async function showSettings(context: Context): Promise<void> {
  const responses = await queryCluster<SettingsView>(context, "/cluster/settings");
  const views = responses.flatMap(({ body }) => body ?? []);
  if (context.form() === "json") views.forEach((view) => context.printJson(view));
  else if (views.length > 0) {
    const byFlag = groupByFlag(views.map(({ name, settings }) => [name, settings]), formatValue);
    const rows = [...byFlag].flatMap(([flag, values]) =>
      groupByValue(values).map(([value, nodes], _, { length }) => ({
        setting: `--${flag}`,
        nodes: length === 1 && values.length === responses.length ? "all" : nodes,
        value,
      }))
    );
    const isRaw = context.form() === "raw";
    const lines = isRaw ? rows.map((row) => Object.values(row).join("\t")) : tableLines(rows);
    for (const line of lines) context.print(line);
  }
  for (const { endpoint: { name }, status, error } of responses) {
    if (status === 404) context.note(`kv: ${name} is too old to tell its settings`);
    else if (error !== undefined) context.note(`kv: ${name}: ${error}`);
  }
  const failed = responses.filter(({ status, error }) => error !== undefined && status !== 404);
  if (failed.length === 0) return;
  const isRejected = failed.some(({ status }) => status >= 400 && status < 500);
  throw new Exit(
    isRejected ? EXIT.error : EXIT.unavailable,
    `${failed.length} of ${responses.length} nodes did not tell their settings`,
  );
}

/** The part of `GET /cluster/status` that describes the responding node. */
export interface SettingHashes {
  readonly settingHashes?: Readonly<Record<string, number>>;
}

export function warnOfDifferentSettings(
  context: Context,
  responses: readonly NodeResponse<SettingHashes>[],
): void {
  const nodes = responses.map(({ endpoint, body }) =>
    [endpoint.name, body?.settingHashes ?? {}] as const
  );
  for (const [flag, values] of groupByFlag(nodes, String)) {
    const groups = groupByValue(values).map(([, nodes]) => nodes);
    if (groups.length === 1) continue;
    context.note(
      `kv: warning: --${flag} differs between ${groups.join(" and ")}, so a request's result ` +
        "depends on its node. kv endpoint settings shows the values",
    );
  }
}
