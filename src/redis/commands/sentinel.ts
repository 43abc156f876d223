// Redis Sentinel discovery commands, which let a client without cluster support be configured with
// all nodes and survive the loss of one.
// `../sentinel.ts` decides which node is the master.

import { listVoters } from "../../base/roles.ts";
import { toClusterNodeId } from "../cluster_topology.ts";
import type { RedisContext } from "../context.ts";
import { needsStandalone, noteMastersQuery } from "../handshake.ts";
import { DEFAULT_MASTER_NAME, type Instance } from "../sentinel.ts";
import { MapReply, NULL_ARRAY, type Reply, Status } from "../../redis_data/resp/reply.ts";
import { type Call, type Command, family } from "./command.ts";
import { CommandError } from "../../redis_data/command_error.ts";

/** Counts the sentinels, which are the members that can vote. */
function countSentinels({ service }: RedisContext): { all: number; reachable: number } {
  const members = listVoters(service.cluster().members).filter(({ state }) => state !== "drained");
  return { all: members.length, reachable: members.filter(({ reachable }) => reachable).length };
}

function findMaster({ client, context }: Call, name: string): Promise<Instance | undefined> {
  context.sentinel.noteMasterName(name, client.principal?.name);
  return context.sentinel.findMaster();
}

/** Builds a description of an instance. Sentinel sends all its values as strings. */
function describe(fields: Readonly<Record<string, string | number>>): Reply {
  return new MapReply(Object.entries(fields).map(([name, value]) => [name, String(value)]));
}

async function describeMaster(call: Call, name: string): Promise<Reply> {
  const { context } = call;
  const master = await findMaster(call, name);
  const { host, port, nodeId } = master ?? context.sentinel.lastMaster;
  const { all } = countSentinels(context);
  return describe({
    name,
    ip: host,
    port,
    runid: toClusterNodeId(nodeId),
    flags: master === undefined ? "s_down,o_down,master" : "master",
    "role-reported": "master",
    "config-epoch": context.service.cluster().epoch,
    "num-slaves": 0,
    "num-other-sentinels": Math.max(0, all - 1),
    quorum: Math.floor(all / 2) + 1,
  });
}

async function listMasters(call: Call): Promise<Reply> {
  noteMastersQuery(call.client);
  if (needsStandalone(call.client)) {
    throw new CommandError("ERR unknown command 'SENTINEL', with args beginning with: 'MASTERS' ");
  }
  return [await describeMaster(call, DEFAULT_MASTER_NAME)];
}

async function masterAddress(call: Call): Promise<Reply> {
  const master = await findMaster(call, call.words[1]);
  return master === undefined ? NULL_ARRAY : [master.host, String(master.port)];
}

/**
 * Lists the other nodes by their cluster-mode ports, which appear in node reports and also serve
 * SENTINEL.
 */
async function otherSentinels({ context }: Call): Promise<Reply> {
  await context.topology.refresh();
  const { nodeId } = context.service.cluster();
  return context.topology.masters().filter((node) => node.nodeId !== nodeId).map((node) => {
    const { host, port } = context.sentinel.toConnectable(node.nodeId, node);
    const flags = node.isReachable ? "sentinel" : "s_down,sentinel,disconnected";
    return describe({ name: node.id, ip: host, port, runid: node.id, flags });
  });
}

async function checkQuorum({ context }: Call): Promise<Reply> {
  const master = await context.sentinel.findMaster();
  const usable = `${countSentinels(context).reachable} usable Sentinels.`;
  if (master === undefined) {
    throw new CommandError(`NOQUORUM ${usable} This node does not reach a majority of the nodes`);
  }
  return new Status(`OK ${usable} Quorum and failover authorization can be reached`);
}

const BASE = {
  isProbe: true,
  group: "sentinel",
  flags: ["noscript", "loading", "stale"],
  since: "2.8.4",
} as const;
const REPLICAS = {
  ...BASE,
  arity: 3,
  summary: "Returns an empty list: the master has no replicas of its own.",
  respond: () => [],
} as const;

export const SENTINEL_COMMANDS: readonly Command[] = family(BASE, [
  {
    name: "sentinel|get-master-addr-by-name",
    arity: 3,
    summary: "Returns the master's address, or nil if this node reaches no majority.",
    steps: masterAddress,
  },
  {
    name: "sentinel|masters",
    arity: 2,
    summary: `Describes the master, with the name ${DEFAULT_MASTER_NAME}.`,
    steps: listMasters,
  },
  {
    name: "sentinel|master",
    arity: 3,
    summary: "Describes the master, with the given name.",
    steps: (call) => describeMaster(call, call.words[1]),
  },
  {
    name: "sentinel|sentinels",
    arity: 3,
    summary: "Describes the other nodes as sentinels.",
    steps: otherSentinels,
  },
  { ...REPLICAS, name: "sentinel|replicas", since: "5.0.0" },
  { ...REPLICAS, name: "sentinel|slaves" },
  {
    name: "sentinel|ckquorum",
    arity: 3,
    summary: "Checks that this node reaches a majority of the nodes.",
    steps: checkQuorum,
  },
  {
    name: "sentinel|myid",
    arity: 2,
    since: "6.2.0",
    summary: "Returns this node's ID.",
    respond: ({ context }) => toClusterNodeId(context.service.cluster().nodeId),
  },
]);
