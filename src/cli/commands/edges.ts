// Implements `kv edges`, which lists the newest report of each edge proxy, and `kv edges forget`.

import type { Command } from "commander";
import {
  describeEdgeState,
  type EdgesView,
  findCopyAgeMs,
  type ForgetResult,
  type HeardEdge,
} from "../../base/edge_report.ts";
import { formatOutboxCells, listOutboxTroubles } from "../../base/outbox_status.ts";
import type { Context, Run } from "../context.ts";
import { chooseRejection, type NodeResponse, queryNode, toBaseUrl } from "../endpoints.ts";
import { EXIT, Exit } from "../exit.ts";
import { durationText, printable, tableLines } from "../format.ts";

export function addEdgesCommand(program: Command, run: Run): void {
  const edges = program.command("edges").summary("list the edge proxies")
    .description(
      "Lists the newest report of each edge proxy that has polled in the last day. Needs the role read, for all keys.",
    )
    .addHelpText(
      "after",
      `
If a proxy has an outbox, the table shows its pending entries, the oldest one's age, the rejected
entries, and why its delivery is paused. "refusing" means that it takes no new entries. A "?" marks
the last known figures of a silent or stopped proxy. REJECTED follows a retry within a minute.`,
    )
    .action(run(listEdges));
  edges.command("forget").argument("<name>", "the proxy's --name")
    .description(
      "Stops listing a proxy, until it reports again. Needs the role admin, for all keys.",
    )
    .action(run(forgetEdge));
}

/** Any node asks all others, so the first response is enough. `verb` is for the error. */
async function askAnyNode<T>(
  context: Context,
  verb: string,
  path: string,
  document?: object,
): Promise<T> {
  const failures: NodeResponse<T>[] = [];
  for (const name of context.endpoints) {
    const endpoint = { url: toBaseUrl(name), name };
    const response = await queryNode<T>(context, endpoint, path, context.timeoutMs, document);
    if (response.body !== undefined) return response.body;
    failures.push(response);
  }
  const { endpoint, status, error } = chooseRejection(failures);
  if (status === 404) throw new Exit(EXIT.error, `${endpoint.name} is too old for this command`);
  const code = status >= 400 && status < 500 ? EXIT.error : EXIT.unavailable;
  throw new Exit(code, `Cannot ${verb} the edge proxies of ${endpoint.name}: ${error}`);
}

/** Returns the newest report of each proxy, and notes the members whose reports are missing. */
export async function fetchEdges(context: Context): Promise<readonly HeardEdge[]> {
  const { edges, unknown } = await askAnyNode<EdgesView>(context, "list", "/cluster/edges");
  if (unknown.length > 0) {
    context.note(`The reports at ${unknown.join(", ")} are unknown: silent or too old.`);
  }
  return edges;
}

async function listEdges(context: Context): Promise<void> {
  const edges = await fetchEdges(context);
  const formatAge = (ageMs?: number) => ageMs === undefined ? "-" : durationText(ageMs);
  const hasOutbox = edges.some(({ outbox }) => outbox !== undefined);
  const rows = edges.map((edge) => ({
    name: edge.name,
    state: describeEdgeState(edge),
    reported: `${durationText(edge.reportAgeMs)} ago`,
    copyAge: formatAge(findCopyAgeMs(edge)),
    durable: edge.durable ? "yes" : "no",
    version: edge.version,
    token: printable(edge.token ?? "-"),
    keys: String(edge.keys ?? "-"),
    ...hasOutbox && toOutboxCells(edge),
  }));
  if (context.form() === "json") {
    for (const edge of edges) context.printJson({ ...edge });
  } else if (context.form() === "raw") {
    for (const row of rows) context.print(Object.values(row).join("\t"));
  } else if (rows.length === 0) context.note("No edge proxy has reported.");
  else {
    for (const line of tableLines(rows)) context.print(line);
    for (const { what, remedy } of edges.flatMap(listOutboxTroubles)) {
      context.note(`${what}: ${remedy}`);
    }
  }
}

function toOutboxCells(edge: HeardEdge): Record<string, string> {
  const { pending = "-", oldest = "-", rejected = "-", outbox = "-" } = formatOutboxCells(
    edge,
    String,
    durationText,
  );
  return { pending, oldest, rejected, outbox };
}

async function forgetEdge(context: Context, [name]: string[]): Promise<void> {
  const result = await askAnyNode<ForgetResult>(context, "change", "/cluster/edges/forget", {
    name,
  });
  if (result.count === 0) {
    throw new Exit(EXIT.notFound, `No edge proxy is named ${printable(name)}`);
  }
  if (context.form() === "json") context.printJson({ ...result });
  else context.note(`Forgot ${name}. Its token stays valid.`);
  if (result.unknown.length > 0) {
    context.note(`It may still be listed at ${result.unknown.join(", ")}: silent or too old.`);
  }
}
