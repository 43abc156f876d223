// Runs a Redis scenario on a simulated cluster, and finds nodes by what they hold of a key.

import { Incarnation } from "../../world/clock.ts";
import { HOME } from "../../world/geography.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";
import { range } from "../../../support/arrays.ts";

export function withRedisCluster(options, program) {
  return withSdkCluster({ redis: true, ...options }, async (context) => {
    const { cluster, cluster: { nodes, network } } = context;
    const partitionOf = (key) => cluster.partitionOf(key);
    const locate = (key) => {
      const partition = partitionOf(key);
      const running = nodes.filter(({ process }) => process?.running);
      const leader = cluster.findLeader(partition);
      const stores = ({ api }) => api.applied(partition) !== undefined;
      const followers = running.filter((node) => node !== leader && stores(node));
      return { leader, followers, outsiders: running.filter((node) => !stores(node)) };
    };
    await program({
      ...context,
      partitionOf,
      locate,
      findKey: (stem, accepts) => range(500).map((i) => stem + i).find(accepts),
      dial: (node, port) => cluster.dialRedis(node, port),
      countPeerBytes: () =>
        nodes.flatMap((from) => nodes.map((to) => network.link(from.name, to.name)))
          .reduce((sum, link) => sum + link.forwardBytes + link.backwardBytes, 0),
      /** Crashes a node, and waits until it has restarted with the changed settings. */
      restart: async (node, changes = {}) => {
        node.crash();
        node.reconfigure(changes);
        node.start();
        await sleep(3000);
      },
    });
  });
}

/** Adds a read replica at a distant site. Returns a function that connects a client there. */
export async function addDistantReplica({ cluster }, roundTripMs) {
  const { network, scheduler } = cluster;
  // A pipeline that arrives in pieces would take a round trip for each.
  network.options.splitChance = 0;
  for (const host of ["far", "far clients"]) network.geography.place(host, "edge");
  network.geography.setRoundTrip(HOME, "edge", roundTripMs);
  const replica = cluster.join("far", "read-replica");
  while (!replica.process?.running?.node.api.ready().ready) await sleep(100);
  await sleep(2000);
  const clients = new Incarnation(scheduler, "far clients");
  return () => cluster.dialRedis(replica, 90, clients);
}

/** Sends `command key …` with the arguments of `count` members, a thousand at a time. */
export async function fill(client, command, key, count, toWords) {
  for (let at = 0; at < count; at += 1000) {
    const words = range(Math.min(1000, count - at)).flatMap((i) => toWords(at + i));
    await client.call(command, key, ...words);
  }
}

/** Resolves with the reply, or with the first word of the error. */
export const settle = (reply) => reply.catch(({ message }) => message.split(" ")[0]);
