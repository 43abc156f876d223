// Entry point of `deno task chaos:serve`: a read-only web server, on loopback, that lists and
// serves the reports in one directory.

import "../src/require_deno.ts";
import { parseArgs } from "node:util";
import { type Campaign, isFinished } from "./campaign/campaign.ts";
import { decideCampaign } from "./campaign/verdict.ts";
import { loadCampaign, PLAN_FILE } from "./campaign/folder.ts";
import { nemesesText } from "./options.ts";
import type { Valid } from "./check/verdict.ts";
import { type Content, htmlPage, markup, renderMark, renderMasthead } from "./report/html.ts";
import { counted, formatDuration, number } from "./base/numbers.ts";
import { formatDate, verdictWord } from "./report/format.ts";
import type { RunResults } from "./check/run_record.ts";

const HELP = `Serves the reports of the chaos runner.

Usage: deno task chaos:serve [--out reports] [--port 7070]
`;

const TYPES: Readonly<Record<string, string>> = {
  html: "text/html; charset=utf-8",
  json: "application/json",
  ndjson: "text/plain; charset=utf-8",
  edn: "text/plain; charset=utf-8",
  log: "text/plain; charset=utf-8",
};

interface CampaignSummary {
  readonly valid: Valid;
  readonly done: number;
  readonly planned: number;
  /** Number of successful operations. */
  readonly ok: number;
}

/** Summarizes the campaign in `dir`. Returns undefined if there is none. */
function campaignIn(dir: string): CampaignSummary | undefined {
  let campaign: Campaign;
  try {
    campaign = loadCampaign(dir);
  } catch {
    return undefined;
  }
  const finished = campaign.runs.filter(isFinished);
  return {
    valid: decideCampaign(campaign),
    done: finished.length,
    planned: campaign.runs.filter(({ skipped }) => skipped === undefined).length,
    ok: finished.reduce((sum, { results }) => sum + results.counts.ok, 0),
  };
}

/** A directory with the report of a run or of a campaign. */
interface Listed {
  readonly path: string;
  readonly results: RunResults | undefined;
  readonly campaign: CampaignSummary | undefined;
  readonly modified: Date;
}

function reportsIn(root: string): Listed[] {
  const found: Listed[] = [];
  let entries: Deno.DirEntry[];
  try {
    entries = [...Deno.readDirSync(root)];
  } catch (cause) {
    if (cause instanceof Deno.errors.NotFound) return [];
    throw cause;
  }
  for (const entry of entries) {
    if (!entry.isDirectory) continue;
    try {
      const modified = Deno.statSync(`${root}/${entry.name}/index.html`).mtime ?? new Date(0);
      let results: RunResults | undefined;
      try {
        results = JSON.parse(Deno.readTextFileSync(`${root}/${entry.name}/results.json`));
      } catch (cause) {
        if (!(cause instanceof Deno.errors.NotFound)) throw cause;
      }
      const campaign = results === undefined ? campaignIn(`${root}/${entry.name}`) : undefined;
      found.push({ path: entry.name, results, campaign, modified });
    } catch (cause) {
      // A run in progress has no page yet.
      if (!(cause instanceof Deno.errors.NotFound)) throw cause;
    }
  }
  return found.sort((a, b) => b.modified.getTime() - a.modified.getTime());
}

function renderRow({ path, results, campaign, modified }: Listed): Content {
  const { valid } = results ?? campaign ?? {};
  if (valid === undefined) return "";
  const tone = verdictWord(valid).toLowerCase();
  const cells = results === undefined
    ? markup`<td colspan="2">campaign, ${campaign!.done} of ${
      counted(campaign!.planned, "run")
    }</td>
<td class="num">${number(campaign!.ok)}</td><td></td>`
    : markup`<td>${results.options.workload}</td><td>${nemesesText(results.options.nemeses)}</td>
<td class="num">${number(results.counts.ok)}</td><td class="num">${
  formatDuration(results.elapsedMs)
}</td>`;
  const link = markup`<a href="${encodeURIComponent(path)}/index.html">${path}</a>`;
  return markup`<tr><td>${renderMark(tone, tone)}</td><td>${link}</td>${cells}
<td class="nowrap">${formatDate(modified.toISOString())}</td></tr>`;
}

/** Returns the HTML index of the reports in `root`. */
export function listPage(root: string): string {
  const rows = reportsIn(root).map(renderRow);
  const body = rows.length === 0
    ? markup`<p class="sub">No reports yet. The command <code>chaos</code> creates them.</p>`
    : markup`<div class="card scroll" style="margin-top:26px"><table><thead><tr><th>Verdict</th><th>Report</th><th>Workload</th>
<th>Nemesis</th><th class="num">OK</th><th class="num">Time</th><th>Created</th></tr></thead><tbody>${rows}</tbody></table></div>`;
  return htmlPage(
    "Chaos reports",
    markup`<header>${renderMasthead()}<h1>Reports</h1></header>\n${body}`,
  );
}

/** Serves one request from the files under `root`. */
export async function handleRequest(request: Request, root: string): Promise<Response> {
  const { pathname } = new URL(request.url);
  if (request.method !== "GET" && request.method !== "HEAD") {
    return new Response("Only GET and HEAD\n", { status: 405, headers: { Allow: "GET, HEAD" } });
  }
  let path: string;
  try {
    path = decodeURIComponent(pathname);
  } catch {
    return new Response("Malformed path\n", { status: 400 });
  }
  if (path === "/") {
    return new Response(listPage(root), { headers: { "Content-Type": TYPES.html! } });
  }
  // Reject path traversal, hidden files and a campaign's plan, which may have secrets.
  const parts = path.split("/").filter((part) => part !== "");
  const isPrivate = (part: string) =>
    part.startsWith(".") || part.toLowerCase().startsWith(PLAN_FILE);
  if (parts.some((part) => isPrivate(part) || /[\\\0]/.test(part))) {
    return new Response("No such file\n", { status: 404 });
  }
  try {
    const file = `${root}/${parts.join("/")}`;
    if ((await Deno.stat(file)).isDirectory) {
      return new Response(null, {
        status: 302,
        headers: { Location: `${pathname.replace(/\/$/, "")}/index.html` },
      });
    }
    const type = TYPES[file.slice(file.lastIndexOf(".") + 1)] ?? "application/octet-stream";
    const opened = await Deno.open(file);
    return new Response(opened.readable, {
      headers: {
        "Content-Type": type,
        "Cache-Control": "no-store",
        "X-Content-Type-Options": "nosniff",
      },
    });
  } catch (cause) {
    if (cause instanceof Deno.errors.NotFound) {
      return new Response("No such file\n", { status: 404 });
    }
    throw cause;
  }
}

function main(): void {
  let values: { out: string; port: string; help?: boolean };
  try {
    values = parseArgs({
      args: Deno.args,
      strict: true,
      options: {
        out: { type: "string", default: "reports" },
        port: { type: "string", default: "7070" },
        help: { type: "boolean", short: "h" },
      },
    }).values as typeof values;
    if (!/^\d{1,5}$/.test(values.port) || Number(values.port) > 65_535) {
      throw new Error(`--port must be a port number: got ${values.port}`);
    }
  } catch (cause) {
    console.error(`chaos:serve: ${cause instanceof Error ? cause.message : cause} (--help)`);
    return Deno.exit(64);
  }
  if (values.help) return console.log(HELP);
  Deno.serve({
    hostname: "127.0.0.1",
    port: Number(values.port),
    onListen: ({ port }) => console.log(`reports in ${values.out}: http://127.0.0.1:${port}/`),
  }, (request) => handleRequest(request, values.out));
}

if (import.meta.main) main();
