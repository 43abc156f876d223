// CLUSTER subcommands, which present the partition leaders as Redis Cluster masters. Followers are
// not listed as replicas, because clients would send commands to them. See also
// `cluster/lent_slots.ts`.

import { allowedParts, widenForRead } from "../../auth/mod.ts";
import { hashSlot, SLOT_COUNT } from "../../base/slot.ts";
import { pageAfter, type PageQuery } from "../../store/mod.ts";
import type { Key } from "../../store/types.ts";
import { serveIfLent } from "../cluster/lent_slots.ts";
import { type Master, toClusterNodeId } from "../cluster_topology.ts";
import { rejectIfCutOff } from "../cut_off.ts";
import { FailureError } from "../errors.ts";
import { MapReply, OK, type Reply, VerbatimReply } from "../../redis_data/resp/reply.ts";
import { parseInteger } from "./arguments.ts";
import { type Call, type Command, family } from "./command.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import { reportMode } from "../handshake.ts";

/** Offset of Redis's cluster bus port. Pontoon has no such port, but clients expect the field. */
const BUS_PORT_DISTANCE = 10_000;

/** Returns the masters. A cut-off node's list is outdated, so the client must ask another node. */
async function masters({ client, context }: Call): Promise<Master[]> {
  rejectIfCutOff(context, client);
  await context.topology.refresh();
  const all = context.topology.masters();
  context.shares.noteList(all.filter(({ slots }) => slots.length > 0).map(({ nodeId }) => nodeId));
  return all;
}

async function slots(call: Call): Promise<Reply> {
  return (await masters(call))
    .flatMap((master) => master.slots.map(([first, last]) => ({ ...master, first, last })))
    .sort((a, b) => a.first - b.first)
    .map(({ first, last, host, port, id }) => [first, last, [host, port, id, []]]);
}

async function shards(call: Call): Promise<Reply> {
  return (await masters(call)).filter(({ slots }) => slots.length > 0).map((master) => {
    const { id, host, port, slots, isReachable } = master;
    const node = new MapReply([
      ["id", id],
      ["port", port],
      ["ip", host],
      ["endpoint", host],
      ["role", "master"],
      ["replication-offset", 0],
      ["health", isReachable ? "online" : "failed"],
    ]);
    return new MapReply([["slots", slots.flat()], ["nodes", [node]]]);
  });
}

async function nodes(call: Call): Promise<Reply> {
  const { nodeId, epoch } = call.context.service.cluster();
  const lines = (await masters(call)).map((master) => {
    const { id, host, port, slots, isReachable } = master;
    const flags = master.nodeId === nodeId ? "myself,master" : "master";
    const ranges = slots.map(([first, last]) => first === last ? `${first}` : `${first}-${last}`);
    const link = isReachable ? "connected" : "disconnected";
    const address = `${host}:${port}@${port + BUS_PORT_DISTANCE}`;
    return [id, address, flags, "-", 0, 0, epoch, link, ...ranges].join(" ");
  });
  return new VerbatimReply(lines.map((line) => `${line}\n`).join(""));
}

async function info({ context: { service, topology } }: Call): Promise<Reply> {
  await topology.refresh();
  const all = topology.masters();
  const { epoch, routing } = service.cluster();
  const assigned = routing.filter(({ leader }) => all.some(({ nodeId }) => nodeId === leader))
    .flatMap(({ slots }) => slots).reduce((sum, [start, end]) => sum + end - start, 0);
  const fields = {
    cluster_state: assigned === SLOT_COUNT && !service.isCutOff ? "ok" : "fail",
    cluster_slots_assigned: assigned,
    cluster_slots_ok: assigned,
    cluster_slots_pfail: 0,
    cluster_slots_fail: 0,
    cluster_known_nodes: all.length,
    cluster_size: all.filter(({ slots }) => slots.length > 0).length,
    cluster_current_epoch: epoch,
    cluster_my_epoch: epoch,
  };
  return new VerbatimReply(
    Object.entries(fields).map(([name, value]) => `${name}:${value}\r\n`).join(""),
  );
}

function slotIn(text: string): number {
  const slot = parseInteger(text);
  if (slot < 0 || slot >= SLOT_COUNT) throw new CommandError("ERR Invalid slot");
  return slot;
}

/** Returns up to `limit` of a slot's keys that the client may see. */
async function keysIn(
  { context, client }: Call,
  slot: number,
  limit: number,
): Promise<Key[] | Reply> {
  const { routing } = context.service.cluster();
  const own = routing.find(({ slots }) =>
    slots.some(([start, end]) => slot >= start && slot < end)
  );
  const found: Key[] = [];
  serveIfLent(client, slot, context);
  if (own === undefined || !context.dispatcher.partitionsFor(client).includes(own.partition)) {
    return found;
  }
  const service = context.scopes.serviceFor(client);
  const options = context.dispatcher.optionsFor(client);
  for (const range of allowedParts(widenForRead(client.principal), { start: "", end: undefined })) {
    let query: PageQuery | undefined = {
      ...range,
      reverse: false,
      want: "keys",
      limit: Number.MAX_SAFE_INTEGER,
      sizeBytesMax: 256 * 1024,
    };
    while (query !== undefined && found.length < limit) {
      const result = await service.scanPage(own.partition, query, undefined, options);
      if (!result.ok) throw new FailureError(result);
      for (const { key } of result.records) {
        if (hashSlot(key) === slot && found.length < limit) found.push(key);
      }
      query = result.resume === undefined ? undefined : pageAfter(query, result.resume);
    }
  }
  return found;
}

async function countKeys(call: Call): Promise<Reply> {
  const keys = await keysIn(call, slotIn(call.words[1]), Infinity);
  return Array.isArray(keys) ? keys.length : keys as Reply;
}

function getKeys(call: Call): Promise<Reply> {
  const count = parseInteger(call.words[2]);
  if (count < 0) throw new CommandError("ERR Invalid number of keys");
  return keysIn(call, slotIn(call.words[1]), count);
}

/** Restricts a cluster discovery command to connections for which the node reports cluster mode. */
function inClusterMode(describe: (call: Call) => Promise<Reply>): (call: Call) => Promise<Reply> {
  return async (call) => {
    if (reportMode(call) !== "standalone") return await describe(call);
    throw new CommandError("ERR This instance has cluster support disabled");
  };
}

const BASE = {
  group: "cluster",
  flags: ["loading", "stale"],
  since: "3.0.0",
  isProbe: true,
} as const;
/**
 * Topology commands lack the `loading` flag, so they wait for the first cluster map. Clients would
 * take an empty reply to describe the entire cluster.
 */
const OF_MAP = { ...BASE, flags: ["stale"] } as const;

export const CLUSTER_COMMANDS: readonly Command[] = family(BASE, [
  {
    ...OF_MAP,
    name: "cluster|slots",
    arity: 2,
    summary: "Returns the slot ranges and the node that leads each.",
    steps: inClusterMode(slots),
  },
  {
    ...OF_MAP,
    name: "cluster|shards",
    arity: 2,
    since: "7.0.0",
    summary: "Returns the nodes and the slots that they lead.",
    steps: inClusterMode(shards),
  },
  {
    ...OF_MAP,
    name: "cluster|nodes",
    arity: 2,
    summary: "Lists the nodes, one per line.",
    steps: inClusterMode(nodes),
  },
  {
    name: "cluster|info",
    arity: 2,
    summary: "Returns the state of the cluster.",
    steps: inClusterMode(info),
  },
  {
    name: "cluster|myid",
    arity: 2,
    summary: "Returns this node's ID.",
    respond: ({ context }) => toClusterNodeId(context.service.cluster().nodeId),
  },
  {
    name: "cluster|keyslot",
    arity: 3,
    summary: "Returns the hash slot of a key.",
    respond: ({ words }) => hashSlot(words[1]),
  },
  {
    name: "cluster|countkeysinslot",
    arity: 3,
    flags: ["readonly"],
    summary: "Returns the number of keys in a hash slot.",
    steps: countKeys,
  },
  {
    name: "cluster|getkeysinslot",
    arity: 4,
    flags: ["readonly"],
    summary: "Returns keys in a hash slot.",
    steps: getKeys,
  },
  {
    name: "readonly",
    arity: 1,
    flags: ["fast", ...BASE.flags],
    summary: "Lets a read replica serve this connection's reads, which may then be stale.",
    respond: ({ client, context }) => {
      client.isReadOnly = context.service.isReadReplica;
      return OK;
    },
  },
  {
    name: "readwrite",
    arity: 1,
    flags: ["fast", ...BASE.flags],
    summary: "Makes this connection's reads linearizable again.",
    respond: ({ client }) => {
      client.isReadOnly = false;
      return OK;
    },
  },
  {
    name: "asking",
    arity: 1,
    flags: ["fast"],
    summary: "Has no effect: slots are never partly migrated.",
    respond: () => OK,
  },
]);
