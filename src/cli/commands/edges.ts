// Implements `kv edges`, which lists the newest report of each edge proxy.

import type { Command } from "commander";
import { describeEdgeState, type EdgesView } from "../../base/edge_report.ts";
import type { Context, Run } from "../context.ts";
import { chooseRejection, type NodeResponse, queryNode, toBaseUrl } from "../endpoints.ts";
import { EXIT, Exit } from "../exit.ts";
import { durationText, printable, tableLines } from "../format.ts";

export function addEdgesCommand(program: Command, run: Run): void {
  program.command("edges").summary("list the edge proxies")
    .description(
      "Lists the newest report of each edge proxy that has polled in the last day. Needs the role read, for all keys.",
    )
    .action(run(listEdges));
}

/** Any node gathers the reports of all, so the first response is enough. */
async function fetchEdges(context: Context): Promise<EdgesView> {
  const failures: NodeResponse<EdgesView>[] = [];
  for (const name of context.endpoints) {
    const endpoint = { url: toBaseUrl(name), name };
    const response = await queryNode<EdgesView>(context, endpoint, "/cluster/edges");
    if (response.body !== undefined) return response.body;
    failures.push(response);
  }
  const { endpoint, status, error } = chooseRejection(failures);
  const code = status >= 400 && status < 500 ? EXIT.error : EXIT.unavailable;
  throw new Exit(code, `Cannot list the edge proxies of ${endpoint.name}: ${error}`);
}

async function listEdges(context: Context): Promise<void> {
  const { edges, unknown } = await fetchEdges(context);
  if (unknown.length > 0) {
    context.note(`The reports at ${unknown.join(", ")} are unknown: silent or too old.`);
  }
  const rows = edges.map((edge) => ({
    name: edge.name,
    state: describeEdgeState(edge),
    reported: `${durationText(edge.reportAgeMs)} ago`,
    copyAge: edge.ageMs === null ? "-" : durationText(edge.ageMs),
    durable: edge.durable ? "yes" : "no",
    version: edge.version,
    token: printable(edge.token ?? "-"),
    keys: String(edge.keys ?? "-"),
  }));
  if (context.form() === "json") {
    for (const edge of edges) context.printJson({ ...edge });
  } else if (context.form() === "raw") {
    for (const row of rows) context.print(Object.values(row).join("\t"));
  } else if (rows.length === 0) context.note("No edge proxy has reported.");
  else for (const line of tableLines(rows)) context.print(line);
}
