// Formats what the launcher prints when the cluster is ready: its addresses, and commands to try.

import { relative } from "node:path";
import { describeLine } from "../support/sites.ts";
import type { ClusterOptions, NodeSpec } from "./options.ts";

/** Returns the path relative to the working directory if it is inside it, otherwise unchanged. */
export function shortPath(path: string): string {
  const below = relative(Deno.cwd(), path);
  return below === "" || below.startsWith("..") ? path : below;
}

export function requiresTokens({ nodeOptions }: ClusterOptions): boolean {
  return nodeOptions.includes("--token-file");
}

function describeNode({ name, http, logPath, role, site }: NodeSpec): string {
  const place = site && `site ${site.name} (${describeLine(site)})`;
  const parts = [name, `http://${http}`, `log ${shortPath(logPath)}`, role, place];
  return `  ${parts.filter((part) => part !== undefined).join("  ")}`;
}

/** Shows how to use the sites, with the clients' site or else the last one as the example. */
function describeSites({ nodes, clientSite }: ClusterOptions, curl: string): string[] {
  const distant = nodes.filter(({ site }) => site !== undefined);
  const node = distant.find(({ site }) => site?.name === clientSite) ?? distant.at(-1);
  if (node?.site === undefined) return [];
  const { http, site: { name } } = node;
  const timed = `${curl} -w ' in %{time_total} s\\n'`;
  return [
    `compare a read from the leader with one from the copy in ${name}`,
    `  ${timed} http://${http}/key/hello`,
    `  ${timed} 'http://${http}/key/hello?consistency=stale'`,
    clientSite === undefined
      ? `the SDK reaches every node without delay; --client-site ${name} puts it in ${name}`
      : `the SDK is in ${name}: connect it to http://${http}`,
    "",
  ];
}

export function formatAnnouncement(options: ClusterOptions): string {
  const { nodes } = options;
  const curl = requiresTokens(options) ? 'curl --oauth2-bearer "$PONTOON_TOKEN"' : "curl";
  const url = (index: number) => `http://${nodes[index % nodes.length].http}`;
  const redis = nodes.flatMap(({ redis, site }) =>
    redis === undefined ? [] : site === undefined ? redis.plain : `${redis.plain} (${site.name})`
  );
  return [
    "",
    "cluster ready",
    ...nodes.map(describeNode),
    ...(redis.length === 0 ? [] : [`  redis  ${redis.join("  ")}`]),
    "",
    `open ${url(0)} in a browser, or try`,
    `  ${curl} -X PUT ${url(0)}/key/hello -d 'world'`,
    `  ${curl} ${url(1)}/key/hello`,
    `  ${curl} ${url(2)}/cluster`,
    "",
    ...describeSites(options, curl),
    "Ctrl-C stops the cluster",
  ].join("\n");
}
