// Implements the admin commands: `member`, `drain`, `replicas`, `level`, `partition`,
// `transactions` and `endpoint`.

import { type Command, InvalidArgumentError } from "commander";
import { sumLoads } from "../../base/views/load_view.ts";
import { compareNames } from "../../base/names.ts";
import type { ClusterView } from "../../client/mod.ts";
import type { Context, Run } from "../context.ts";
import { EXIT, Exit, usage } from "../exit.ts";
import { durationText, inflect, tableLines } from "../format.ts";
import {
  discoverEndpoints,
  type Endpoint,
  newestView,
  type NodeResponse,
  queryCluster,
  queryNode,
  toBaseUrl,
} from "../endpoints.ts";
import {
  findCopyAgeMs,
  findLeaderView,
  findMemberLag,
  findPartitionLag,
  findRoundTripMs,
  type ShownLag,
} from "../lag.ts";
import { addCacheCommand } from "./cache.ts";
import { hashEndpoints } from "./hash.ts";
import { showSettings } from "./settings.ts";

export function addClusterCommands(program: Command, run: Run): void {
  const member = program.command("member").summary(
    "manage members: list, add, remove, zone, drain",
  )
    .description("Lists and changes the members of the cluster.");
  member.command("list").description(
    "Lists the members with their role, zone, lag and gossip state. ROUND TRIP MS is the distance to the member with the most leaders, and COPY AGE MS is the age of a read replica's copy.",
  ).action(
    run(listMembers),
  );
  member.command("add").argument("<peer>", "peer address of a running node: HOST:PORT")
    .description("Adds a running node that does not belong to a cluster yet.")
    .action(run(async (context, [peer]) => {
      await (await context.kv()).admin.add(peer);
      accepted(context, `adding ${peer}`);
    }));
  member.command("remove").argument("<node>", "name or nodeId")
    .description("Moves a member's replicas elsewhere, then removes it from the cluster.")
    .action(run(async (context, [node]) => {
      await (await context.kv()).admin.remove(node);
      accepted(context, `${node} will be removed once its replicas have moved`);
    }));
  member.command("zone").argument("<node>", "name or nodeId").argument("[zone]", "its new zone")
    .option("--clear", "remove the member from its zone")
    .description("Sets a member's zone, which lasts until the node starts with --zone.")
    .action(run(async (context, [node, zone], { clear }: { clear?: boolean }) => {
      if ((zone === undefined) === !clear) throw usage("Specify either a zone or --clear");
      await (await context.kv()).admin.setZone(node, zone ?? null);
      accepted(context, `${node} is in ${clear ? "no zone" : `zone ${zone}`}`);
    }));
  for (const parent of [member, program]) {
    parent.command("drain")
      .argument(
        "[node]",
        "name or nodeId; with --check, defaults to the single node in --endpoints",
      )
      .summary("move all replicas off a member")
      .description("Moves a member's replicas elsewhere without removing the member.")
      .option("--undo", "cancel a drain or a removal")
      .option(
        "--check",
        "only check whether the node can be stopped safely; exit code 5 if not",
      )
      .option("--zone <zone>", "with --check: check stopping all members of this zone together")
      .action(run(drain));
  }
  program.command("replicas").argument("[copies]", "replicas per partition, 1 to 7", parseCopies)
    .summary("show or set the replication factor")
    .description(
      "Shows the replication factor, or changes it while the cluster is running.",
    )
    .option(
      "--force",
      "allow fewer than three replicas; one lost disk can then lose acknowledged writes",
    )
    .action(run(replicas));
  program.command("leaders").argument("[placement]", "auto, gathered or spread", parsePlacement)
    .summary("show or set the leader placement")
    .description(
      "Shows whether leaders are gathered or spread, and why. `gathered` and `spread` fix the placement. With `auto`, the default, a new cluster gathers them while every voting node stores every partition.",
    )
    .action(run(leaders));
  addCacheCommand(program, run);
  const level = program.command("level")
    .summary("manage the feature level: show, raise")
    .description("Shows and raises the cluster's feature level.");
  level.command("show").description(
    "Shows the feature level and the members that prevent raising it.",
  ).action(
    run(showLevel),
  );
  level.command("raise")
    .description(
      "Raises the level to the highest that all members support. Nodes cannot be downgraded afterwards.",
    )
    .action(run(async (context) => {
      await (await context.kv()).admin.raiseLevel();
      accepted(context, "the cluster uses the highest level that all members support");
    }));
  const partition = program.command("partition")
    .summary("manage partitions: list, move, transfer, prefer")
    .description("Lists partitions, moves replicas and transfers leadership.");
  partition.command("list").description(
    "Lists the partitions, with their reads and writes since each node started. BYTES is one replica's data with its indexes and the cached results of writes, so it is never 0.",
  ).action(run(listPartitions));
  partition.command("move").argument("<partition>", "partition number", parsePartition)
    .requiredOption("--from <node>", "name or nodeId of the source member")
    .requiredOption("--to <node>", "name or nodeId of the destination member")
    .description("Moves a replica of a partition from one member to another.")
    .action(run(async (context, [id], { from, to }: { from: string; to: string }) => {
      await (await context.kv()).admin.move(Number(id), from, to);
      accepted(context, `moving partition ${id} from ${from} to ${to}`);
    }));
  partition.command("transfer").argument("<partition>", "partition number", parsePartition)
    .argument("<node>", "name or nodeId of the new leader")
    .description("Transfers the leadership of a partition.")
    .action(run(async (context, [id, node]) => {
      await (await context.kv()).admin.transfer(Number(id), node);
      accepted(context, `${node} leads partition ${id}`);
    }));
  partition.command("prefer").argument("[zone]", "zone that should have the leaders")
    .option("--all", "change all partitions")
    .option("--partition <n>", "change only this partition", parsePartition)
    .option("--clear", "remove the preference")
    .description("Keeps leaders in a zone whenever they have a voter there.")
    .action(run(preferZone));
  const transactions = program.command("transactions")
    .summary("manage cross-partition transactions: abort")
    .description("Resolves stuck cross-partition transactions.");
  transactions.command("abort").argument(
    "<partition>",
    "number of the lost partition",
    parsePartition,
  )
    .description(
      "Unlocks keys held by transactions with a permanently lost partition. Unacknowledged transactions may remain partly applied.",
    )
    .option("--force", "proceed although the partition has a healthy leader")
    .action(run(abortTransactions));
  const endpoint = program.command("endpoint").summary(
    "inspect individual nodes: health, status, settings, hash",
  )
    .description(
      "Queries each node directly: those in --endpoints and all members that they know.",
    );
  endpoint.command("health").description(
    "Checks that each node is ready and can accept writes. Exit code 5 if any is not.",
  )
    .action(run(health));
  endpoint.command("status").description("Shows each node's status.").action(run(status));
  endpoint.command("settings").description(
    "Shows the flags that each node runs with, including defaults, but no secret. Needs the role admin.",
  ).action(run(showSettings));
  endpoint.command("hash")
    .description(
      "Compares the replicas' state hashes at equal log positions. Exit code 1 if two differ.",
    )
    .option("--partition <n>", "compare only this partition", parsePartition)
    .action(run((context, _, options: { partition?: number }) => hashEndpoints(context, options)));
}

async function preferZone(
  context: Context,
  [zone]: (string | undefined)[],
  { all, partition, clear }: { all?: boolean; partition?: number; clear?: boolean },
): Promise<void> {
  if ((zone === undefined) === !clear) throw usage("Specify either a zone or --clear");
  if ((partition === undefined) === !all) throw usage("Specify either --all or --partition");
  const { admin } = await context.kv();
  const chosen = partition === undefined ? (await admin.view()).routing : [{ partition }];
  for (const { partition } of chosen) await admin.preferZone(partition, zone ?? null);
  const subject = all ? "every partition" : `partition ${partition}`;
  accepted(context, `${subject} prefers ${zone === undefined ? "no zone" : `a leader in ${zone}`}`);
}

async function drain(
  context: Context,
  [node]: (string | undefined)[],
  { undo, check, zone }: { undo?: boolean; check?: boolean; zone?: string },
): Promise<void> {
  if (zone !== undefined) {
    if (!check || node !== undefined) throw usage("--zone needs --check, and takes no node");
    return await checkZoneStop(context, zone);
  }
  const [address, ...others] = context.endpoints;
  if (check && node === undefined && others.length === 0) {
    return await checkStop(context, { url: toBaseUrl(address), name: address });
  }
  if (node === undefined) throw usage("Specify a node");
  if (check) return await checkStop(context, await findEndpoint(context, node));
  const { admin } = await context.kv();
  await (undo ? admin.activate(node) : admin.drain(node));
  accepted(context, undo ? `${node} accepts replicas again` : `${node} is being drained`);
  if (undo) return;
  context.note(
    `kv: the replicas of ${node} move to other members; kv drain --undo ${node} cancels that. ` +
      `To only ask whether it may be stopped, use kv drain --check ${node}`,
  );
}

/** Looks up a member's endpoint by name or node ID. Throws `Exit` if there is no such member. */
async function findEndpoint(context: Context, node: string): Promise<Endpoint> {
  const { members } = await (await context.kv()).admin.view();
  const member = members.find(({ name, nodeId }) => name === node || nodeId === node);
  const endpoint = (await discoverEndpoints(context, true)).find(({ name }) =>
    name === member?.name
  );
  if (endpoint === undefined) throw new Exit(EXIT.notFound, `There is no member ${node}`);
  return endpoint;
}

/** Response body of `/health/stoppable`. */
interface StopDocument {
  readonly stoppable: boolean;
  readonly reason: string;
}

/**
 * Checks that a zone can stop. One member's approval suffices, as unknown state counts as failed.
 */
async function checkZoneStop(context: Context, zone: string): Promise<void> {
  const path = `/health/stoppable?zone=${encodeURIComponent(zone)}`;
  const responses = await queryCluster<StopDocument>(context, path);
  const response = responses.find(({ body }) => body?.stoppable) ??
    responses.find(({ body }) => body !== undefined) ??
    responses.find(({ status }) => status !== 0) ?? responses[0];
  if (response.error?.includes("no member")) {
    throw new Exit(EXIT.notFound, `There is no member in zone ${zone}`);
  }
  if (response.status === 400) {
    throw new Exit(EXIT.error, `${response.endpoint.name} is too old to check a zone`);
  }
  reportStop(context, `Zone ${zone}`, response);
}

/** Checks on a node that every partition would keep its quorum without that node. */
async function checkStop(context: Context, endpoint: Endpoint): Promise<void> {
  reportStop(context, endpoint.name, await queryNode(context, endpoint, "/health/stoppable"));
}

function reportStop(context: Context, name: string, response: NodeResponse<StopDocument>): void {
  const { body, error, status } = response;
  // Waiting does not help here, so this must not have the exit code for "try again".
  if (status === 404) {
    throw new Exit(
      EXIT.error,
      `${name} is too old to say whether it may be stopped: check with kv endpoint health that ` +
        "all other members are ready",
    );
  }
  if (body === undefined) throw new Exit(EXIT.unavailable, `${name}: ${error}`);
  if (context.form() === "json") context.printJson(body);
  if (!body.stoppable) {
    throw new Exit(EXIT.unavailable, `${name} should not be stopped now: ${body.reason}`);
  }
  if (context.form() !== "json") context.print(`${name} may be stopped`);
}

function parseCopies(text: string): number {
  if (/^[1-7]$/.test(text)) return Number(text);
  throw new InvalidArgumentError("Expected an integer from 1 to 7.");
}

async function replicas(
  context: Context,
  [copies]: (string | undefined)[],
  { force }: { force?: boolean },
): Promise<void> {
  const { admin } = await context.kv();
  if (copies === undefined) {
    const { copies, members } = await admin.view();
    const active = members.filter(({ state, role }) => state === "active" && !role).length;
    const words = `${copies} replicas per partition, ${active} active members`;
    return context.printResult({ copies, members: active }, words);
  }
  const response = await admin.setReplicationFactor(Number(copies), { force });
  const { missing, survives } = response;
  context.printResult(
    response,
    `accepted: ${copies} replicas per partition, tolerating ${survives} lost node${
      survives === 1 ? "" : "s"
    }` + (missing === 0 ? "" : `; ${missing} of them are waiting for new members`),
  );
}

async function leaders(context: Context, [wanted]: (string | undefined)[]): Promise<void> {
  const { admin } = await context.kv();
  if (wanted !== undefined) {
    await admin.setLeaderPlacement(parsePlacement(wanted));
    return accepted(context, `the leader placement is ${wanted}`);
  }
  const { leaderPlacement: shown = OLD_PLACEMENT } = await admin.view();
  context.printResult(shown, `${shown.placement}: ${shown.reason}`);
}

/** Abandons a partition's transactions. A mistyped number must not break those of a live one. */
async function abortTransactions(
  context: Context,
  [id]: string[],
  { force }: { force?: boolean },
): Promise<void> {
  const { admin } = await context.kv();
  const leader = force
    ? undefined
    : (await fetchViews(context)).find(({ body }) =>
      body?.partitions.some(({ partition, leaderNodeId, health }) =>
        partition === Number(id) && leaderNodeId === body.nodeId && health === "ok"
      )
    );
  if (leader !== undefined) {
    context.note(
      `kv: partition ${id} is not lost, because ${leader.endpoint.name} leads it. Check the number ` +
        "with kv partition list, or add --force",
    );
  }
  const count = leader === undefined ? await admin.abandon(Number(id)) : 0;
  accepted(context, `abandoned ${count} ${inflect(count, "transactions")} with partition ${id}`);
}

const OLD_PLACEMENT = {
  placement: "spread",
  reason: "this version cannot gather leaders",
} as const;

function parsePlacement(text: string): "auto" | "gathered" | "spread" {
  if (text === "auto" || text === "gathered" || text === "spread") return text;
  throw new InvalidArgumentError("Expected auto, gathered or spread.");
}

function parsePartition(text: string): number {
  if (/^\d{1,5}$/.test(text)) return Number(text);
  throw new InvalidArgumentError("Expected a partition number.");
}

function accepted(context: Context, words: string): void {
  context.printResult({ accepted: true }, `accepted: ${words}`);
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
    view.routing.filter(({ replicas, readers = [] }) => [...replicas, ...readers].includes(nodeId))
      .length;
  const views = (await fetchViews(context)).flatMap(({ body }) => body ?? []);
  const members = view.members.toSorted((a, b) => compareNames(a.name, b.name));
  print(
    context,
    members.map(({ nodeId, name, http, peer, state, reachable, role, zone, ...health }) => ({
      name,
      http,
      peer,
      state,
      reachable: reachable ? "yes" : "no",
      leads: leads(nodeId),
      holds: holds(nodeId),
      nodeId,
      // Scripts read `-o raw` by position, so new columns go last.
      role: role ?? "voter",
      zone,
      ...formatLag(context, findMemberLag(views, view, nodeId)),
      gossip: describeGossip(health),
      roundTripMs: findRoundTripMs(views, view, nodeId),
      copyAgeMs: findCopyAgeMs(views, view, nodeId),
    })),
  );
}

/** Names a member's state as the manual does. Gossip's own `dead` means only unreachable. */
function describeGossip(
  { gossip = "alive", dead }: Pick<ClusterView["members"][number], "gossip" | "dead">,
): string {
  return dead ? "dead" : gossip === "dead" ? "unreachable" : gossip;
}

/** Returns the fields of a row for a lag. Scripts get a number even if it is only a minimum. */
function formatLag(context: Context, shown: ShownLag | undefined): Record<string, unknown> {
  if (!shown?.isLagMinimum) return { lag: shown?.lag };
  if (context.form() === "json") return { ...shown };
  const isForPerson = context.form() === "table" && context.io.out.isTerminal;
  return { lag: isForPerson ? `≥${shown.lag}` : shown.lag };
}

async function showLevel(context: Context): Promise<void> {
  const { featureLevel } = await (await context.kv()).admin.view();
  const { level, newest, heldBackBy, raisesInMs } = featureLevel;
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
function createNameLookup(view: ClusterView): (nodeId: string | undefined) => string {
  const names = new Map(view.members.map(({ nodeId, name }) => [nodeId, name]));
  return (nodeId) => nodeId === undefined ? "none" : names.get(nodeId) ?? nodeId;
}

function fetchViews(context: Context): Promise<NodeResponse<ClusterView>[]> {
  return queryCluster(context, "/cluster", Math.min(context.timeoutMs, LIST_TIMEOUT_MS));
}

async function listPartitions(context: Context): Promise<void> {
  await context.kv(); // Fails with a clear error if the cluster is unreachable.
  const responses = await fetchViews(context);
  const views = responses.flatMap(({ body }) => body ?? []);
  const newest = newestView(responses);
  if (newest === undefined) throw new Exit(EXIT.unavailable, "No node is reachable");
  const name = createNameLookup(newest);
  print(
    context,
    newest.routing.map(({ partition, slots, replicas, leader, preferredZone }) => {
      // Prefer the leader's view, which is the most current.
      const leading = findLeaderView(views, partition);
      const seen = leading ??
        views.flatMap(({ partitions }) => partitions).find((one) => one.partition === partition);
      const loads = views.flatMap(({ partitions }) =>
        partitions.find((replica) => replica.partition === partition)?.load ?? []
      );
      const load = loads.length === 0 ? undefined : sumLoads(loads);
      return {
        partition,
        leader: name(leading?.leaderNodeId ?? leader),
        replicas: replicas.map(name).sort(compareNames).join(","),
        term: seen?.term,
        commit: seen?.commitIndex,
        ...formatLag(context, findPartitionLag(leading)),
        health: seen?.health,
        slots: slots.map(([start, end]) => `${start}-${end - 1}`).join(","),
        keys: seen?.keys,
        bytes: seen?.dataBytes,
        reads: load?.reads,
        writes: load?.writes,
        preferredZone,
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
  const responses = await queryCluster<HealthDocument>(context, "/health/ready");
  print(
    context,
    responses.map(({ endpoint, body, error, durationMs }) => ({
      endpoint: endpoint.url,
      ready: isHealthy(body) ? "yes" : "no",
      took: durationText(durationMs),
      reason: error ?? describeHealth(body),
    })),
  );
  const bad = responses.filter(({ body }) => !isHealthy(body)).length;
  if (bad > 0) {
    throw new Exit(EXIT.unavailable, `${bad} of ${responses.length} nodes are not ready`);
  }
}

/** Reports whether a node is ready and has no health warning other than a slow disk. */
function isHealthy(health: HealthDocument | undefined): boolean {
  const serves = health?.troubles?.every(({ code }) => code === "disk-slow") ?? true;
  return health !== undefined && health.ready && serves;
}

/** Describes a node's health. If the node is ready, its warnings replace the readiness reason. */
function describeHealth(health: HealthDocument | undefined): string {
  const troubles = health?.troubles?.map(({ detail }) => detail) ?? [];
  if (health !== undefined && (!health.ready || troubles.length === 0)) {
    troubles.unshift(health.reason);
  }
  return troubles.join("; ");
}

async function status(context: Context): Promise<void> {
  const responses = await queryCluster<ClusterView>(context, "/cluster");
  const usesTiering = responses.some(({ body }) => body?.tiering !== undefined);
  print(
    context,
    responses.map(({ endpoint, body, error }) => {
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
        behind: data?.reduce((sum, replica) => sum + replica.commitIndex - replica.appliedIndex, 0),
        ...(usesTiering
          ? {
            tiering: body && (body.tiering?.state ?? "off"),
            hotBytes: body?.tiering?.hotBytes,
            coldBytes: body?.tiering?.coldBytes,
          }
          : {}),
        problem: error ?? sick?.join(", "),
      };
    }),
  );
  const down = responses.filter(({ body }) => body === undefined).length;
  if (down > 0) {
    throw new Exit(EXIT.unavailable, `${down} of ${responses.length} nodes did not respond`);
  }
}
