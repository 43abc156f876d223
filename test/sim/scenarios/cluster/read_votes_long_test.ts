// Tests forwarded reads that count as their sender's vote (invariant: forwarded-read-is-a-vote), and
// the responses between nodes of this version and older ones.

import { assert, assertEquals } from "@std/assert";
import {
  decodeReadResponse,
  encodeReadRequest,
  encodeRequest,
  encodeVotedRead,
  RequestKind,
} from "../../../../src/node/peer/peer_codec.ts";
import { encodeEnvelope } from "../../../../src/store/mod.ts";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";

/** Writes the key `k`, and returns the leader and a follower with probes for their traffic. */
async function prepare(cluster: IdleCluster) {
  await cluster.fetch(cluster.nodes[0], "/key/k", { method: "PUT", body: "v" });
  await cluster.settle();
  const nodeOf = (host) => host.process.running.node;
  const replicaOf = (host) => nodeOf(host).hosting.data(1)?.replica;
  const leader = cluster.findLeader(1)!;
  const follower = cluster.nodes.find((host) => replicaOf(host)?.isLeader === false)!;
  const seen = { rounds: 0, kinds: [] as number[], tags: [] as number[] };
  const { core } = replicaOf(leader);
  const readIndex = core.readIndex.bind(core);
  core.readIndex = (context) => (seen.rounds++, readIndex(context));
  const { transport } = nodeOf(follower);
  const request = transport.request.bind(transport);
  transport.request = async (to, body, ...rest) => {
    const result = await request(to, body, ...rest);
    if (body[0] !== RequestKind.ListLeaders) {
      seen.kinds.push(body[0]);
      seen.tags.push(result.body?.[0]);
    }
    return result;
  };
  const finish = async (start) => {
    let result;
    follower.process!.incarnation.run(async () => result = await start());
    await cluster.until("a response", 3000, () => result !== undefined);
    return result;
  };
  const send = (body) => finish(() => request(nodeOf(leader).nodeId, body, 1000));
  const vote = replicaOf(follower).castReadVote();
  return { follower, api: nodeOf(follower).api, replicaOf, seen, finish, send, vote };
}

const OPTIONS = { forward: "forward", timeoutMs: 1000 } as const;

Deno.test("a follower's reads need no round and leave a quiesced group asleep", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const { api, seen, finish } = await prepare(cluster);
    const { record, appliedIndex } = await finish(() => api.read("k", OPTIONS));
    assertEquals(record.value, "v");

    const many = await finish(() => api.readMany(1, { keys: ["k", "x"], ranges: [] }, OPTIONS));
    assertEquals(many.records.map((one) => one?.value), ["v", undefined]);
    const readSet = { appliedIndex, keys: [{ key: "k", revision: record.revision }] };
    assertEquals((await finish(() => api.validateReadSet(1, readSet, OPTIONS))).unchanged, true);
    assertEquals(seen.rounds, 0);
    assert(cluster.isQuiesced());
  });
});

Deno.test("a read from a node without a replica takes a round", async () => {
  await withIdleCluster({ nodes: 4, partitions: 1 }, async (cluster) => {
    const { seen, replicaOf } = await prepare(cluster);
    const outsider = cluster.nodes.find((host) => replicaOf(host) === undefined)!;
    assertEquals((await cluster.fetch(outsider, "/key/k")).status, 200);
    assertEquals(seen.rounds, 1);
  });
});

Deno.test("a vote of another term or of an unknown replica takes a round", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const { seen, send, vote } = await prepare(cluster);
    for (const change of [{ term: vote.term - 1 }, { term: vote.term + 1 }, { from: 999 }]) {
      const { body } = await send(
        encodeVotedRead({ ...vote, ...change }, encodeReadRequest(1, "k")),
      );
      assertEquals(decodeReadResponse(body).record.value, "v");
    }
    assertEquals(seen.rounds, 3);
  });
});

Deno.test("a malformed voted read gets a failure and keeps the link open", async () => {
  const events: unknown[] = [];
  const onLog = (_node, _message, fields) => void events.push(fields.event);
  await withIdleCluster({ nodes: 3, partitions: 1, onLog }, async (cluster) => {
    const { follower, send, vote } = await prepare(cluster);
    const read = encodeVotedRead(vote, encodeReadRequest(1, "k"));
    const remove = encodeEnvelope({ timeMs: 0, command: { kind: "delete", key: "k" } });
    events.length = 0;
    for (
      const request of [
        ...[1, 9, 17, 18, 21].map((length) => read.slice(0, length)),
        encodeVotedRead({ from: NaN, term: -1 }, encodeReadRequest(1, "k")),
        encodeVotedRead(vote, read),
        encodeVotedRead(vote, encodeRequest(RequestKind.Write, 1, remove)),
      ]
    ) {
      assertEquals(decodeReadResponse((await send(request)).body).code, "internal");
    }
    assertEquals((await cluster.fetch(follower, "/key/k")).status, 200);
    assert(!events.includes("peer.inbound_closed"));
  });
});
