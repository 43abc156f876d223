// Redis Sentinel discovery commands, which let a client without cluster support be configured with
// all nodes and survive the loss of one.
//
// Every node serves every key, so each node acts as a sentinel that names its own standalone port
// as the master. A client that loses its connection queries the next sentinel on its list, and so
// reaches a live node. `sentinel_failover.ts` makes clients leave a node that has failed.

import type { NodeId } from "../../base/ids.ts";
import { parseAddress, toClusterNodeId } from "../cluster_topology.ts";
import type { RedisContext } from "../context.ts";
import { MapReply, NULL_ARRAY, type Reply, Status } from "../../redis_data/resp/reply.ts";
import type { Call, Command } from "./command.ts";
import { CommandError } from "../../redis_data/command_error.ts";

/** The name that SENTINEL MASTERS lists: Sentinel's usual one. Other commands accept any name. */
export const DEFAULT_MASTER_NAME = "mymaster";

interface Endpoint {
  readonly host: string;
  readonly port: number;
}

/** Replaces a wildcard host, which no client can connect to, by that of the node's HTTP API. */
export function connectable(
  context: RedisContext,
  nodeId: NodeId,
  { host, port }: Endpoint,
): Endpoint {
  if (host !== "0.0.0.0" && host !== "::") return { host, port };
  const member = context.service.cluster().members.find((candidate) => candidate.nodeId === nodeId);
  return { host: member === undefined ? host : parseAddress(member.http).host, port };
}

function ownEndpoint({ context, client }: Call): Endpoint {
  const address = parseAddress(context.advertisedAddress ?? client.local);
  return connectable(context, context.service.cluster().nodeId, address);
}

interface Health {
  readonly memberCount: number;
  readonly reachableCount: number;
  readonly quorum: number;
  /**
   * Whether the node reaches a majority of the members, without read replicas. Otherwise, clients
   * should try another node.
   */
  readonly isUp: boolean;
}

export function checkHealth({ service }: RedisContext): Health {
  const members = service.cluster().members.filter(({ state, role }) =>
    state !== "drained" && role === undefined
  );
  const reachableCount = members.filter(({ reachable }) => reachable).length;
  const quorum = Math.floor(members.length / 2) + 1;
  const isUp = service.hasMap && reachableCount >= quorum;
  return { memberCount: members.length, reachableCount, quorum, isUp };
}

/** Builds a description of an instance. Sentinel sends all its values as strings. */
function describe(fields: Readonly<Record<string, string | number>>): Reply {
  return new MapReply(Object.entries(fields).map(([name, value]) => [name, String(value)]));
}

function describeMaster(call: Call, name: string): Reply {
  call.context.topology.noteMasterName(name, call.client.principal?.name);
  const { host, port } = ownEndpoint(call);
  const { nodeId, epoch } = call.context.service.cluster();
  const { memberCount, quorum, isUp } = checkHealth(call.context);
  return describe({
    name,
    ip: host,
    port,
    runid: toClusterNodeId(nodeId),
    flags: isUp ? "master" : "s_down,o_down,master",
    "role-reported": "master",
    "config-epoch": epoch,
    "num-slaves": 0,
    "num-other-sentinels": Math.max(0, memberCount - 1),
    quorum,
  });
}

function masterAddress(call: Call): Reply {
  call.context.topology.noteMasterName(call.words[1], call.client.principal?.name);
  if (!checkHealth(call.context).isUp) return NULL_ARRAY;
  const { host, port } = ownEndpoint(call);
  return [host, String(port)];
}

/**
 * Lists the other nodes by their cluster-mode ports, which appear in node reports and also serve
 * SENTINEL.
 */
async function otherSentinels({ context }: Call): Promise<Reply> {
  await context.topology.refresh();
  const { nodeId } = context.service.cluster();
  return context.topology.masters().filter((node) => node.nodeId !== nodeId).map((node) => {
    const { host, port } = connectable(context, node.nodeId, node);
    const flags = node.isReachable ? "sentinel" : "s_down,sentinel,disconnected";
    return describe({ name: node.id, ip: host, port, runid: node.id, flags });
  });
}

function checkQuorum({ context }: Call): Reply {
  const { reachableCount, isUp } = checkHealth(context);
  const usable = `${reachableCount} usable Sentinels.`;
  if (isUp) return new Status(`OK ${usable} Quorum and failover authorization can be reached`);
  throw new CommandError(`NOQUORUM ${usable} This node does not reach a majority of the nodes`);
}

const BASE = {
  group: "sentinel",
  flags: ["noscript", "loading", "stale"],
  since: "2.8.4",
} as const;
const REPLICAS = {
  ...BASE,
  arity: 3,
  summary: "Returns an empty list: every node is a master.",
  respond: () => [],
} as const;

export const SENTINEL_COMMANDS: readonly Command[] = [
  {
    ...BASE,
    name: "sentinel|get-master-addr-by-name",
    arity: 3,
    summary: "Returns this node's address, or nil if it cannot reach a majority of the nodes.",
    respond: masterAddress,
  },
  {
    ...BASE,
    name: "sentinel|masters",
    arity: 2,
    summary: `Describes this node as the master named ${DEFAULT_MASTER_NAME}.`,
    respond: (call) => [describeMaster(call, DEFAULT_MASTER_NAME)],
  },
  {
    ...BASE,
    name: "sentinel|master",
    arity: 3,
    summary: "Describes this node as the master with the given name.",
    respond: (call) => describeMaster(call, call.words[1]),
  },
  {
    ...BASE,
    name: "sentinel|sentinels",
    arity: 3,
    summary: "Describes the other nodes as sentinels.",
    steps: otherSentinels,
  },
  { ...REPLICAS, name: "sentinel|replicas", since: "5.0.0" },
  { ...REPLICAS, name: "sentinel|slaves" },
  {
    ...BASE,
    name: "sentinel|ckquorum",
    arity: 3,
    summary: "Checks that this node reaches a majority of the nodes.",
    respond: checkQuorum,
  },
  {
    ...BASE,
    name: "sentinel|myid",
    arity: 2,
    since: "6.2.0",
    summary: "Returns this node's ID.",
    respond: ({ context }) => toClusterNodeId(context.service.cluster().nodeId),
  },
];
