// `deno task cluster:add` and `deno task cluster:remove NAME`: add a node to a running local
// cluster or remove one, and print progress until the replicas have moved. Ctrl-C does not cancel
// the moves.

import "../src/require_deno.ts";
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { connect } from "../src/client/mod.ts";
import type { ClusterView } from "../src/node/service.ts";
import { RemoteControl } from "./cluster/control_server.ts";
import { authorize, readToken, requestLocal } from "./cluster/local_http.ts";
import { MoveProgress, newestView, ShareWait } from "./cluster/move_progress.ts";
import { ClusterError, type NodeSpec } from "./cluster/options.ts";
import { sleep } from "./support/wait.ts";

const HELP = `deno task cluster:add: add a node to a running local cluster
deno task cluster:remove NAME: remove a node from it

  --data DIR   the directory that was given to deno task cluster   [.pontoon]
  --help

If the cluster has a --token-file, set PONTOON_TOKEN to an admin token.
`;

const POLL_INTERVAL_MS = 200;
const ADMISSION_TIMEOUT_MS = 60_000;
/** Number of consecutive polls that must report completion. */
const QUIET_POLLS = 4;

async function fetchViews(nodes: readonly NodeSpec[]): Promise<ClusterView[]> {
  const responses = await Promise.all(nodes.map(async ({ http }) => {
    const response = await requestLocal(http, "/cluster", { headers: authorize() })
      .catch(() => undefined);
    if (response?.status === 401) {
      throw new ClusterError("the cluster requires a valid token: set PONTOON_TOKEN");
    }
    return response?.status === 200 ? [JSON.parse(response.body) as ClusterView] : [];
  }));
  return responses.flat();
}

/** Prints move progress until `isDone` holds, and returns the number of finished moves. */
async function showMoves(
  nodes: readonly NodeSpec[],
  isDone: (views: readonly ClusterView[]) => boolean,
): Promise<number> {
  const progress = new MoveProgress();
  for (let quiet = 0; quiet < QUIET_POLLS; await sleep(POLL_INTERVAL_MS)) {
    const views = await fetchViews(nodes);
    for (const line of progress.update(views)) console.log(line);
    quiet = isDone(views) ? quiet + 1 : 0;
  }
  return progress.done;
}

async function add(dataDir: string): Promise<void> {
  const control = new RemoteControl(dataDir);
  // A missing token must fail the command before it starts a node.
  await fetchViews(await control.nodes());
  const spec = await control.add();
  const nodes = await control.nodes();
  console.log(`${spec.name} starts: http://${spec.http}, log ${spec.logPath}`);
  const member = (views: readonly ClusterView[]) =>
    newestView(views)?.members.find(({ name }) => name === spec.name);
  const deadlineMs = performance.now() + ADMISSION_TIMEOUT_MS;
  while (member(await fetchViews(nodes)) === undefined) {
    if (performance.now() > deadlineMs) {
      throw new ClusterError(`${spec.name} was not admitted; its log is ${spec.logPath}`);
    }
    await sleep(POLL_INTERVAL_MS);
  }
  console.log(`${spec.name} is a member`);
  const wait = new ShareWait(spec.name);
  const done = await showMoves(nodes, (views) => wait.isOver(views, performance.now()));
  const views = await fetchViews(nodes);
  const total = newestView(views)?.members.reduce((sum, { replicas }) => sum + replicas, 0);
  console.log(`${spec.name} holds ${member(views)?.replicas} of ${total} replicas, ${done} moves`);
}

async function remove(dataDir: string, name: string): Promise<void> {
  const control = new RemoteControl(dataDir);
  const nodes = await control.nodes();
  if (!nodes.some((node) => node.name === name)) {
    const names = nodes.map((node) => node.name).join(", ");
    throw new ClusterError(`unknown node ${name}; the nodes are ${names}`);
  }
  const others = nodes.filter((node) => node.name !== name);
  {
    await using kv = await connect(nodes.map(({ http }) => `http://${http}`), {
      token: readToken(),
    });
    await kv.admin.remove(name);
  }
  console.log(`${name} leaves`);
  const done = await showMoves(others, (views) => {
    const newest = newestView(views);
    return newest !== undefined && !newest.members.some((member) => member.name === name);
  });
  await control.remove(name);
  console.log(`${name} was removed, ${done} moves; its directory may be deleted`);
}

async function main([verb, ...args]: string[]): Promise<void> {
  const { values, positionals } = parseArgs({
    args,
    allowPositionals: true,
    options: {
      data: { type: "string", default: ".pontoon" },
      help: { type: "boolean", short: "h", default: false },
    },
  });
  if (values.help) return console.log(HELP);
  const dataDir = resolve(values.data);
  if (verb === "add" && positionals.length === 0) return await add(dataDir);
  if (verb === "remove" && positionals.length === 1) return await remove(dataDir, positionals[0]);
  throw new ClusterError(
    verb === "remove"
      ? "cluster:remove takes one name, such as n2 (--help)"
      : "cluster:add takes no name: nodes are numbered (--help)",
  );
}

try {
  await main(Deno.args);
  Deno.exit(0);
} catch (cause) {
  const message = cause instanceof Error ? cause.message : String(cause);
  console.error(`pontoon: ${message.split("\n")[0]}`);
  Deno.exit(1);
}
