// Fuzz targets on a real node: raw bytes on the HTTP and peer ports, and mutated messages from an
// authenticated peer. A canary client checks periodically that the node still works.

import { Transport } from "../../src/transport/mod.ts";
import { readRequest } from "../../src/transport/requests.ts";
import { RequestKind } from "../../src/node/peer/peer_codec.ts";
import { DenoClock, DenoNetwork, DenoRandom, NodeDigest } from "../../src/platform/deno/mod.ts";
import type { TestCluster } from "../../scripts/support/cluster.ts";
import { FRAME_HEADER_BYTES, writeFrameHeader } from "../../src/transport/frame.ts";
import { FrameType, type Recording } from "./recording.ts";
import { leavers } from "./abandoned_responses.ts";
import type { Surface } from "./surface.ts";
import { NodeUnderTest, READY_MS } from "./victim.ts";

/** Maximum wait for a response to fuzzed input. */
const NOISE_MS = 15;
/** Wait for a dropped link, which reconnects within a second. The canary detects a dead node. */
const LINK_MS = 2000;

const REQUESTS = [
  "GET /key/a HTTP/1.1\r\nHost: h\r\n\r\n",
  "PUT /key/a HTTP/1.1\r\nHost: h\r\nContent-Length: 5\r\n\r\nvalue",
  "PUT /key/b HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nvalue\r\n0\r\n\r\n",
  'POST /txn HTTP/1.1\r\nHost: h\r\nContent-Type: application/json\r\nContent-Length: 11\r\n\r\n{"then":[]}',
  "GET /watch?prefix=a HTTP/1.1\r\nHost: h\r\nLast-Event-ID: AgE\r\n\r\n",
  "GET /keys?limit=3 HTTP/1.1\r\nHost: h\r\nAccept: application/x-ndjson\r\n\r\nGET / HTTP/1.1\r\n\r\n",
  "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00",
];

/** Sends `bytes` on a new connection and waits briefly for a response. */
async function sendRaw(address: string, bytes: Uint8Array): Promise<void> {
  const [hostname, port] = address.split(":");
  const connection = await Deno.connect({ hostname, port: Number(port) });
  try {
    const response = connection.read(new Uint8Array(4096)).catch(() => null);
    for (let at = 0; at < bytes.length;) at += await connection.write(bytes.subarray(at));
    await Promise.race([response, new Promise((done) => setTimeout(done, NOISE_MS))]);
  } catch {
    // The node may legitimately close the connection.
  } finally {
    connection.close();
  }
}

/** Returns the targets, which all share one node. */
export function nodeSurfaces(recording: Recording): Surface[] {
  const victim = new NodeUnderTest();
  const encoder = new TextEncoder();
  const frames = [...recording.frames].flatMap(([type, payloads]) =>
    payloads.slice(0, 10).map((payload) => framed(type, payload))
  );
  return [
    {
      name: "httpport",
      corpus: REQUESTS.map((text) => encoder.encode(text)),
      once: true,
      ready: () => victim.cluster(),
      take: async (input) => {
        await sendRaw((await victim.cluster()).nodes[0].http, input);
        await victim.check();
      },
      close: () => victim.close(),
    },
    {
      name: "peerport",
      corpus: frames,
      once: true,
      ready: () => victim.cluster(),
      take: async (input) => {
        await sendRaw((await victim.cluster()).nodes[0].peer, input);
        await victim.check();
      },
      close: () => victim.close(),
    },
    leavers(victim),
    ...peerLinks(victim, recording),
  ];
}

function framed(type: number, payload: Uint8Array): Uint8Array {
  const frame = new Uint8Array(FRAME_HEADER_BYTES + payload.length);
  frame.set(payload, FRAME_HEADER_BYTES);
  writeFrameHeader(frame, type, payload.length);
  return frame;
}

/**
 * Returns targets that act as a faulty peer. Meta and transfer requests are excluded, because they
 * could legitimately reconfigure the cluster.
 */
function peerLinks(victim: NodeUnderTest, recording: Recording): Surface[] {
  const isHarmless = ([kind]: Uint8Array) =>
    kind !== RequestKind.Meta && kind !== RequestKind.Transfer;
  const requests = (recording.frames.get(FrameType.Request) ?? [])
    .map((payload) => readRequest(payload).body).filter(isHarmless);
  const link = new PeerLink(victim);
  const surface = (name: string, corpus: readonly Uint8Array[], send: Send): Surface => ({
    name,
    corpus,
    once: true,
    take: async (input) => {
      await link.send((transport, to) => send(transport, to, input));
      await victim.check();
    },
    close: () => link.close(),
  });
  return [
    surface("peerrequests", requests, (transport, to, input) => {
      if (isHarmless(input)) void transport.request(to, input, 100);
    }),
    // A malformed datagram drops the link, so this target runs few cases per second.
    surface("peerdatagrams", recording.frames.get(FrameType.Datagram) ?? [], (...args) => {
      const [transport, to, input] = args;
      transport.sendDatagram(to, input);
    }),
  ];
}

type Send = (transport: Transport, to: string, input: Uint8Array) => void;

class PeerLink {
  readonly #victim: NodeUnderTest;
  /** The cluster that the link is connected to. */
  #cluster: TestCluster | undefined;
  #opening: Promise<{ transport: Transport; to: string }> | undefined;

  constructor(victim: NodeUnderTest) {
    this.#victim = victim;
  }

  async send(send: (transport: Transport, to: string) => void): Promise<void> {
    const cluster = await this.#victim.cluster();
    if (this.#cluster !== cluster) {
      (await this.#opening)?.transport.stop();
      this.#cluster = cluster;
      this.#opening = connect(this.#victim);
    }
    const { transport, to } = await this.#opening!;
    if (!await linked(transport, to, LINK_MS)) return;
    send(transport, to);
    transport.flush();
    await new Promise((done) => setTimeout(done, 1));
  }

  async close(): Promise<void> {
    (await this.#opening)?.transport.stop();
    await this.#victim.close();
  }
}

/** Waits up to `withinMs` for the link, and returns whether it is up. */
async function linked(transport: Transport, to: string, withinMs: number): Promise<boolean> {
  const endMs = performance.now() + withinMs;
  while (!transport.isUp(to)) {
    if (performance.now() > endMs) return false;
    await new Promise((done) => setTimeout(done, 20));
  }
  return true;
}

async function connect(victim: NodeUnderTest): Promise<{ transport: Transport; to: string }> {
  const [{ http, peer }] = (await victim.cluster()).nodes;
  const { clusterId, nodeId } = await (await fetch(`http://${http}/cluster`)).json();
  const log = { log() {}, with: () => log };
  const transport: Transport = new Transport({
    network: new DenoNetwork(),
    clock: new DenoClock(),
    random: new DenoRandom(),
    digest: new NodeDigest(),
    log,
    process: {
      fatal: (reason) => {
        throw new Error(reason);
      },
    },
    nodeId: "f".repeat(32),
    bootNonce: Date.now(),
    secret: new Uint8Array(),
    clusterId: () => clusterId,
    scheduleFlush: () => queueMicrotask(() => transport.flush()),
    dialOverride: (_, address) => address,
  }, {
    onRaft: () => {},
    onRequest: () => Promise.reject(new Error("no requests here")),
    onControl: () => Promise.reject(new Error("no calls here")),
    onDatagram: () => {},
    onLinkUp: () => {},
    onLinkDown: () => {},
  });
  await transport.start("127.0.0.1:0");
  transport.setPeers([{ nodeId, address: peer }]);
  if (!await linked(transport, nodeId, READY_MS)) {
    throw new Error("the node did not accept the peer link");
  }
  return { transport, to: nodeId };
}
