// Implements the admin commands: `member`, `drain`, `replicas`, `level`, `partition`,
// `transactions` and `endpoint`.

import { type Command, InvalidArgumentError } from "commander";
import type { ClusterView } from "../../client/mod.ts";
import type { Context, Run } from "../context.ts";
import { EXIT, Exit, usage } from "../exit.ts";
import { durationText, tableLines } from "../format.ts";
import { ask, askAll, type Endpoint, endpointsOf, newestOf, urlOf } from "../nodes.ts";
import { hashEndpoints } from "./hash.ts";

export function addClusterCommands(program: Command, run: Run): void {
  const member = program.command("member").summary(
    "the cluster's members: list, add, remove, drain",
  )
    .description("Lists and changes the members of the cluster.");
  member.command("list").description("Lists the members.").action(run(listMembers));
  member.command("add").argument("<peer>", "peer address of a running node: HOST:PORT")
    .description("Takes in a running node that belongs to no cluster.")
    .action(run(async (context, [peer]) => {
      await (await context.kv()).admin.add(peer);
      accepted(context, `${peer} is taken in`);
    }));
  member.command("remove").argument("<node>", "name or nodeId")
    .description("Moves a member's replicas elsewhere, and then lets it go.")
    .action(run(async (context, [node]) => {
      await (await context.kv()).admin.remove(node);
      accepted(context, `${node} is removed once its replicas are elsewhere`);
    }));
  for (const parent of [member, program]) {
    parent.command("drain")
      .argument("[node]", "name or nodeId; with --check also the one node of --endpoints")
      .description("Moves a member's replicas elsewhere; it stays a member.")
      .option("--undo", "take a drain or a removal back")
      .option("--check", "change nothing: may the node be stopped now? Exit code 5 if not")
      .action(run(drain));
  }
  program.command("replicas").argument("[copies]", "of each partition, 1 to 7", parseCopies)
    .summary("how many copies each partition has: show, set")
    .description(
      "Shows how many copies each partition has, or changes it while the cluster goes on.",
    )
    .option("--force", "fewer than three: a single lost disk can take acknowledged writes along")
    .action(run(replicas));
  const level = program.command("level")
    .summary("what the nodes may write: show, raise")
    .description("Shows and raises the cluster's feature level.");
  level.command("show").description("Shows the level, and the members that hold it back.").action(
    run(showLevel),
  );
  level.command("raise")
    .description(
      "After an upgrade: to the newest that every member knows. No node can go back then.",
    )
    .action(run(async (context) => {
      await (await context.kv()).admin.raiseLevel();
      accepted(context, "the cluster uses all that its nodes know");
    }));
  const partition = program.command("partition")
    .summary("partitions, their replicas and leaders: list, move, transfer")
    .description("Lists partitions, moves replicas and hands leaderships over.");
  partition.command("list").description("Lists the partitions.").action(run(listPartitions));
  partition.command("move").argument("<partition>", "its number", parsePartition)
    .requiredOption("--from <node>", "name or nodeId of the member that gives its replica up")
    .requiredOption("--to <node>", "name or nodeId of the member that gets one")
    .description("Moves a replica of a partition from one member to another.")
    .action(run(async (context, [id], { from, to }: { from: string; to: string }) => {
      await (await context.kv()).admin.move(Number(id), from, to);
      accepted(context, `partition ${id} moves from ${from} to ${to}`);
    }));
  partition.command("transfer").argument("<partition>", "its number", parsePartition)
    .argument("<node>", "name or nodeId of the member that shall lead")
    .description("Hands the leadership of a partition over.")
    .action(run(async (context, [id, node]) => {
      await (await context.kv()).admin.transfer(Number(id), node);
      accepted(context, `${node} leads partition ${id}`);
    }));
  const transactions = program.command("transactions")
    .summary("over several partitions: abort")
    .description("Helps transactions over several partitions to an end.");
  transactions.command("abort").argument("<partition>", "the lost one's number", parsePartition)
    .description(
      "Frees keys that stay locked because a partition is lost for good. Of what was not acknowledged, half may stay.",
    )
    .action(run(async (context, [id]) => {
      const count = await (await context.kv()).admin.abandon(Number(id));
      accepted(context, `${count} transactions with partition ${id} were given up`);
    }));
  const endpoint = program.command("endpoint").summary("how each node is: health, status, hash")
    .description("Asks the nodes themselves: those of --endpoints, and all members they know.");
  endpoint.command("health").description(
    "Is each node ready, with room for writes? Exit code 5 if one is not.",
  )
    .action(run(health));
  endpoint.command("status").description("What each node says of itself.").action(run(status));
  endpoint.command("hash")
    .description(
      "Compares the replicas' state hashes at equal log positions. Exit code 1 if two differ.",
    )
    .option("--partition <n>", "this partition only", parsePartition)
    .action(run((context, _, options: { partition?: number }) => hashEndpoints(context, options)));
}

async function drain(
  context: Context,
  [node]: (string | undefined)[],
  { undo, check }: { undo?: boolean; check?: boolean },
): Promise<void> {
  const [address, ...others] = context.endpoints;
  if (check && node === undefined && others.length === 0) {
    return await checkStop(context, { url: urlOf(address), name: address });
  }
  if (node === undefined) throw usage("Name a node");
  if (check) return await checkStop(context, await endpointOf(context, node));
  const { admin } = await context.kv();
  await (undo ? admin.activate(node) : admin.drain(node));
  accepted(context, undo ? `${node} takes replicas again` : `${node} is being drained`);
}

/** Looks up a member's endpoint by name or node ID. Throws `Exit` if there is no such member. */
async function endpointOf(context: Context, node: string): Promise<Endpoint> {
  const { members } = await (await context.kv()).admin.view();
  const member = members.find(({ name, nodeId }) => name === node || nodeId === node);
  const endpoint = (await endpointsOf(context)).find(({ name }) => name === member?.name);
  if (endpoint === undefined) throw new Exit(EXIT.notFound, `There is no member ${node}`);
  return endpoint;
}

/** Asks a node whether every partition would keep its quorum without it. */
async function checkStop(context: Context, endpoint: Endpoint): Promise<void> {
  const { name } = endpoint;
  const { body, error } = await ask<{ stoppable: boolean; reason: string }>(
    context,
    endpoint,
    "/health/stoppable",
  );
  if (body === undefined) throw new Exit(EXIT.unavailable, `${name}: ${error}`);
  if (context.form() === "json") context.printJson(body);
  if (!body.stoppable) {
    throw new Exit(EXIT.unavailable, `${name} should not be stopped now: ${body.reason}`);
  }
  if (context.form() !== "json") context.print(`${name} may be stopped`);
}

function parseCopies(text: string): number {
  if (/^[1-7]$/.test(text)) return Number(text);
  throw new InvalidArgumentError("It takes 1 to 7.");
}

async function replicas(
  context: Context,
  [copies]: (string | undefined)[],
  { force }: { force?: boolean },
): Promise<void> {
  const { admin } = await context.kv();
  if (copies === undefined) {
    const { copies, members } = await admin.view();
    const active = members.filter(({ state }) => state === "active").length;
    const words = `${copies ?? "?"} copies of each partition, ${active} members to hold them`;
    return context.tell({ copies, members: active }, words);
  }
  const answer = await admin.setCopies(Number(copies), { force });
  const { missing, survives } = answer;
  context.tell(
    answer,
    `accepted: ${copies} copies of each partition, which survive ${survives} lost node${
      survives === 1 ? "" : "s"
    }` + (missing === 0 ? "" : `; ${missing} of them wait for new members`),
  );
}

function parsePartition(text: string): number {
  if (/^\d{1,5}$/.test(text)) return Number(text);
  throw new InvalidArgumentError("It takes a partition's number.");
}

function accepted(context: Context, words: string): void {
  context.tell({ accepted: true }, `accepted: ${words}`);
}

/** Prints rows in the selected output format. Property names become the table's headings. */
function print(context: Context, rows: readonly Readonly<Record<string, unknown>>[]): void {
  if (context.form() === "json") {
    for (const row of rows) context.printJson(row);
    return;
  }
  const lines = context.form() === "raw"
    ? rows.map((row) => Object.values(row).map((value) => value ?? "-").join("\t"))
    : tableLines(rows);
  for (const line of lines) context.print(line);
}

async function listMembers(context: Context): Promise<void> {
  const view = await (await context.kv()).admin.view();
  const leads = (nodeId: string) => view.routing.filter(({ leader }) => leader === nodeId).length;
  const holds = (nodeId: string) =>
    view.routing.filter(({ replicas }) => replicas.includes(nodeId)).length;
  print(
    context,
    view.members.map(({ nodeId, name, http, peer, state, reachable }) => ({
      name,
      http,
      peer,
      state,
      reachable: reachable ? "yes" : "no",
      leads: leads(nodeId),
      holds: holds(nodeId),
      nodeId,
    })),
  );
}

async function showLevel(context: Context): Promise<void> {
  const { featureLevel } = await (await context.kv()).admin.view();
  const { level, newest, heldBackBy, raisesInMs } = featureLevel ??
    { level: 1, newest: 1, heldBackBy: [] };
  const names = heldBackBy.map(({ name, level }) => `${name}: ${level ?? "not reachable"}`);
  print(
    context,
    [{
      level,
      newest,
      risesIn: raisesInMs === undefined ? undefined : durationText(raisesInMs),
      heldBackBy: names.length === 0 ? undefined : names.join(", "),
    }],
  );
}

/** Timeout per node. It is short because the other nodes' views suffice for a listing. */
const LIST_TIMEOUT_MS = 3000;

/** Returns a function that maps a node ID to the member's name. */
function namesOf(view: ClusterView): (nodeId: string | undefined) => string {
  const names = new Map(view.members.map(({ nodeId, name }) => [nodeId, name]));
  return (nodeId) => nodeId === undefined ? "none" : names.get(nodeId) ?? nodeId;
}

async function listPartitions(context: Context): Promise<void> {
  await context.kv(); // Fails with a clear error if the cluster is unreachable.
  const asking = { token: context.token, timeoutMs: Math.min(context.timeoutMs, LIST_TIMEOUT_MS) };
  const answers = await askAll<ClusterView>(asking, await endpointsOf(context), "/cluster");
  const views = answers.flatMap(({ body }) => body ?? []);
  const newest = newestOf(answers);
  if (newest === undefined) throw new Exit(EXIT.unavailable, "No node answers");
  const name = namesOf(newest);
  print(
    context,
    newest.routing.map(({ partition, slots, replicas, leader }) => {
      // Prefer the leader's view, which is the most current.
      const views_ = views.filter(({ nodeId }) => nodeId === leader);
      const seen = [...views_, ...views].flatMap(({ partitions }) => partitions)
        .find((one) => one.partition === partition);
      const lags = seen?.replicas.map(({ lag }) => lag ?? 0) ?? [];
      return {
        partition,
        leader: name(leader),
        replicas: replicas.map(name).join(","),
        term: seen?.term,
        commit: seen?.commitIndex,
        lag: lags.length === 0 ? undefined : Math.max(...lags),
        health: seen?.health,
        slots: slots.map(([start, end]) => `${start}-${end - 1}`).join(","),
      };
    }),
  );
}

/** Response body of `/health/ready`. */
interface HealthDocument {
  readonly ready: boolean;
  readonly reason: string;
  readonly troubles?: readonly { readonly code: string; readonly detail: string }[];
}

async function health(context: Context): Promise<void> {
  const endpoints = await endpointsOf(context);
  const answers = await askAll<HealthDocument>(
    context,
    endpoints,
    "/health/ready",
  );
  print(
    context,
    answers.map(({ endpoint, body, error, durationMs }) => ({
      endpoint: endpoint.url,
      ready: isWell(body) ? "yes" : "no",
      took: durationText(durationMs),
      reason: error ?? reasonOf(body),
    })),
  );
  const bad = answers.filter(({ body }) => !isWell(body)).length;
  if (bad > 0) throw new Exit(EXIT.unavailable, `${bad} of ${answers.length} nodes are not ready`);
}

/** Reports whether a node is ready and has no health warning other than a slow disk. */
function isWell(health: HealthDocument | undefined): boolean {
  const serves = health?.troubles?.every(({ code }) => code === "disk-slow") ?? true;
  return health !== undefined && health.ready && serves;
}

/** Describes a node's health. If the node is ready, its warnings replace the readiness reason. */
function reasonOf(health: HealthDocument | undefined): string {
  const troubles = health?.troubles?.map(({ detail }) => detail) ?? [];
  if (health !== undefined && (!health.ready || troubles.length === 0)) {
    troubles.unshift(health.reason);
  }
  return troubles.join("; ");
}

async function status(context: Context): Promise<void> {
  const endpoints = await endpointsOf(context);
  const answers = await askAll<ClusterView>(context, endpoints, "/cluster");
  print(
    context,
    answers.map(({ endpoint, body, error }) => {
      const data = body?.partitions.filter(({ partition }) => partition > 0);
      const sick = data?.filter(({ health }) => health !== "ok")
        .map(({ partition, health }) => `${partition}: ${health}`);
      return {
        endpoint: endpoint.url,
        name: body?.name,
        version: body?.version,
        epoch: body?.epoch,
        leads: data?.filter(({ leaderNodeId }) => leaderNodeId === body?.nodeId).length,
        replicas: data?.length,
        committed: data?.reduce((sum, { commitIndex }) => sum + commitIndex, 0),
        behind: data?.reduce((sum, one) => sum + one.commitIndex - one.appliedIndex, 0),
        problem: error ?? sick?.join(", "),
      };
    }),
  );
  const down = answers.filter(({ body }) => body === undefined).length;
  if (down > 0) {
    throw new Exit(EXIT.unavailable, `${down} of ${answers.length} nodes do not answer`);
  }
}
