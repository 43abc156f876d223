// Renders the reference sections that copy a table or help text directly: flags, routes, feature
// levels and Redis commands.

import { Level } from "../../src/base/levels.ts";
import { ROUTES } from "../../src/http/routes.ts";
import { HELP as NODE_HELP } from "../../src/main.ts";
import { EDGE_HELP } from "../../src/startup/edge_flags.ts";
import { COMMAND_TABLE } from "../../src/redis/commands/table.ts";
import { code, codeBlock, table } from "./markdown.ts";

/** Drops the title line of a help text, which may contain the version. */
function renderHelp(help: string): string {
  return codeBlock(help.slice(help.indexOf("\n")));
}

export function renderNodeFlags(): string {
  return renderHelp(NODE_HELP);
}

export function renderEdgeFlags(): string {
  return renderHelp(EDGE_HELP);
}

const ROLE_LABELS: Readonly<Record<string, string>> = {
  open: "none",
  both: "read, write",
  document: "per operation",
};

/** The routes that only Pontoon's own tools use. The user's reference leaves them out. */
const PRIVATE_ROUTES: readonly string[] = [
  "POST /calls",
  "POST /keys/moment",
  "POST /watch",
  "DELETE /watch",
  "POST /lock/wait",
  "POST /election/wait",
  "POST /queue/time",
  "GET /cluster/hash",
  "POST /cluster/revisions",
  "GET /cluster/partitions/{partition}/copy",
  "GET /cluster/partitions/{partition}/changes",
  "GET /cluster/moment",
  "POST /batch/puts",
  "POST /cluster/edits",
  "GET /dashboard/events",
];

export function renderRoutes(audience: "public" | "private"): string {
  const routes = ROUTES.filter(({ method, path }) =>
    PRIVATE_ROUTES.includes(`${method} ${path}`) === (audience === "private")
  );
  return table(
    ["Route", "Role", "Purpose"],
    routes.map(({ method, path, role, text }) => [
      code(`${method} ${path}`),
      ROLE_LABELS[role] ?? role,
      text,
    ]),
  );
}

/** Describes each level with the summary of its doc comment. Throws if a level has none. */
export function renderLevels(): string {
  const source = Deno.readTextFileSync(new URL("../../src/base/levels.ts", import.meta.url));
  const comments = new Map(
    [...source.matchAll(/\/\*\*((?:(?!\*\/)[^])*)\*\/\s*(\w+): \d+,/g)]
      .map(([, comment, name]) => [name, unwrapComment(comment.split(/^ *\* - /m)[0])]),
  );
  const rows = Object.entries(Level).map(([name, level]) => {
    const comment = comments.get(name);
    if (comment === undefined) throw new Error(`Cannot describe Level.${name}: add a doc comment`);
    return [String(level), comment];
  });
  return table(["Level", "Enables"], rows);
}

function unwrapComment(text: string): string {
  return text.replaceAll(/(\s*\n\s*\*?)+\s*/g, " ").trim();
}

export function renderRedisCommands(): string {
  const groups = Map.groupBy(COMMAND_TABLE.all(), ({ group }) => group);
  return [...groups.keys()].sort().map((group) => {
    // The table names a subcommand `container|subcommand`.
    const names = groups.get(group)!.map(({ name }) => name.toUpperCase()).sort();
    const commands = Map.groupBy(names.map((name) => name.split("|")), ([command]) => command);
    const list = [...commands].map(([command, entries]) => {
      const subcommands = entries.flatMap((entry) => entry.slice(1)).map(code);
      return code(command) + (subcommands.length > 0 ? ` (${subcommands.join(", ")})` : "");
    });
    const title = group[0].toUpperCase() + group.slice(1).replace("-", " ");
    return `## ${title.replace("Hyperloglog", "HyperLogLog")}\n\n${list.join(", ")}`;
  }).join("\n\n");
}
