// Connection handshake: mutual challenge-response authentication with HMAC-SHA256, plus protocol
// version negotiation. The shared secret is never sent.
//
//   dialler                                                                          acceptor
//   HELLO {magic, version, kind, challenge, wall clock, cluster, node, boot nonce, wanted node} ->
//       <- WELCOME {version, challenge, wall clock, cluster, node, boot nonce, proof}, or REFUSE
//   PROOF {proof}, or REFUSE if the dialler rejects the acceptor ->
//       <- READY {}, or REFUSE {code, text}
//
// The dialler proposes a version in HELLO. An acceptor that supports it replies in the same
// version. Otherwise it sends REFUSE, and the dialler reconnects with the next older version.
//
// During a rotation, two secrets are valid. The acceptor proves its first one, and the dialler
// responds with whichever of its own matches, so the messages are the same as with one secret.

import { concatBytes, NO_BYTES, utf8Bytes } from "../base/bytes.ts";
import { BytesReader, BytesWriter, CodecError } from "../base/codec.ts";
import { SERVING_FLOOR } from "../base/levels.ts";
import type { NodeId } from "../base/ids.ts";
import type { Clock, Connection, Digest } from "../platform/ports.ts";
import type { TransportEnvironment } from "./environment.ts";
import { type Frame, type FrameReader, FrameType } from "./frame.ts";
import { singleFrame } from "./frame_writer.ts";
import {
  HANDSHAKE_TIMEOUT_MS,
  HELLO_TIMEOUT_MS,
  PEER_PROTOCOL_VERSIONS,
  type ProtocolVersions,
} from "./parameters.ts";
import { readName, readTime, writeName } from "./payload.ts";
import { reasonBytes, reasonText } from "./requests.ts";

/** "PNTN". */
const MAGIC = 0x504e_544e;
const CHALLENGE_BYTES = 32;
const PROOF_BYTES = 32;

/** Purpose of a connection. */
export const LinkKind = {
  /** A long-lived link from the dialler to the acceptor, within one cluster. */
  Link: 1,
  /** A single control call. Neither node needs to be in a cluster yet. */
  Call: 2,
} as const;

/** The way on for a peer below the serving floor. Its log shows this text too. */
const FULL_STOP_ADVICE = ". Releases before 0.9.0 cannot be upgraded one node at a time: " +
  "stop and upgrade all nodes, or roll this node back and upgrade to 0.10.0 first";

/** Reasons for a failed handshake, each encoded on the wire as its index. */
const REJECTION_CODES = [
  "malformed",
  "version",
  "cluster",
  "not-ready",
  "wrong-node",
  "secret",
  "outlived",
] as const;
export type RejectionCode = typeof REJECTION_CODES[number];

/** Thrown when either side rejects the handshake. */
export class HandshakeError extends Error {
  override name = "HandshakeError";
  readonly code: RejectionCode;
  /** True if the peer rejected this node, and false if this node rejected the peer. */
  readonly byPeer: boolean;
  /** Whether the peer had already authenticated. */
  readonly isProven: boolean;
  constructor(code: RejectionCode, message: string, byPeer = false, isProven = false) {
    super(message);
    this.code = code;
    this.byPeer = byPeer;
    this.isProven = isProven;
  }
}

/** Identity that the peer claims. */
interface PeerIdentity {
  readonly kind: number;
  /** Negotiated protocol version. */
  readonly version: number;
  readonly nodeId: NodeId;
  readonly bootNonce: number;
  readonly clusterId: string;
  /** Peer's wall clock at the time of the handshake. */
  readonly wallMs: number;
}

/** Authenticated identity of the peer. */
export interface Session extends PeerIdentity {
  /** Round-trip time of the last handshake exchange. */
  readonly roundTripMs: number;
}

interface Hello {
  readonly dialler: PeerIdentity;
  readonly wantedNodeId: NodeId;
}

/** Returns the range of protocol versions that this node currently accepts. */
export function supportedVersions(environment: TransportEnvironment): ProtocolVersions {
  const { protocol = PEER_PROTOCOL_VERSIONS, requiredVersion } = environment;
  const { oldest, newest } = protocol;
  return { oldest: Math.max(oldest, requiredVersion?.() ?? oldest), newest };
}

/**
 * Returns the next older version if the peer rejected `version` as unsupported. Returns undefined
 * for any other failure, or if there is no older version.
 */
export function olderVersion(
  environment: TransportEnvironment,
  version: number,
  cause: unknown,
): number | undefined {
  const isUnknown = cause instanceof HandshakeError && cause.byPeer && cause.code === "version";
  return isUnknown && version > supportedVersions(environment).oldest ? version - 1 : undefined;
}

function encodeHello(
  environment: TransportEnvironment,
  { kind, wantedNodeId, version }: Dialling,
): Uint8Array<ArrayBuffer> {
  const writer = new BytesWriter(256);
  writer.u32(MAGIC).u16(version).u8(kind);
  writeIntroduction(writer, environment);
  writeName(writer, wantedNodeId);
  return writer.view();
}

function writeIntroduction(writer: BytesWriter, environment: TransportEnvironment): void {
  writer.raw(environment.random.bytes(CHALLENGE_BYTES)).f64(environment.clock.wallMs());
  writeName(writer, environment.clusterId());
  writeName(writer, environment.nodeId);
  writer.f64(environment.bootNonce);
}

function readIntroduction(
  reader: BytesReader,
  kind: number,
  version: number,
): PeerIdentity {
  reader.raw(CHALLENGE_BYTES); // the proof covers the challenge as part of the payload
  const wallMs = readTime(reader);
  const clusterId = readName(reader);
  const nodeId = readName(reader);
  return { kind, version, nodeId, bootNonce: reader.integer(), clusterId, wallMs };
}

function checkVersion(version: number, { oldest, newest }: ProtocolVersions, who: string): void {
  if (version >= oldest && version <= newest) return;
  const known = oldest === newest ? `version ${newest}` : `versions ${oldest} to ${newest}`;
  throw new HandshakeError(
    "version",
    `${who} uses peer protocol version ${version}, but this node supports ${known}` +
      (version < SERVING_FLOOR ? FULL_STOP_ADVICE : ""),
  );
}

function decodeHello(payload: Uint8Array, versions: ProtocolVersions): Hello {
  const reader = new BytesReader(payload);
  if (reader.u32() !== MAGIC) throw new CodecError("not a Pontoon peer: wrong magic number");
  const version = reader.u16();
  checkVersion(version, versions, "the dialler");
  const kind = reader.u8();
  if (kind !== LinkKind.Link && kind !== LinkKind.Call) {
    throw new CodecError(`connection of unknown kind ${kind}`);
  }
  const dialler = readIntroduction(reader, kind, version);
  const wantedNodeId = readName(reader);
  reader.end();
  return { dialler, wantedNodeId };
}

function listSecrets({ secret }: TransportEnvironment): readonly Uint8Array[] {
  return typeof secret === "function" ? secret() : [secret];
}

const PROOF_LABELS = {
  acceptor: utf8Bytes("pontoon acceptor\0"),
  dialler: utf8Bytes("pontoon dialler\0"),
};

/**
 * Computes the HMAC of the role and both handshake messages. Including both challenges prevents
 * replay attacks, and including the role prevents reflection attacks.
 */
function computeProof(
  role: keyof typeof PROOF_LABELS,
  hello: Uint8Array,
  welcome: Uint8Array,
  secret: Uint8Array,
  digest: Digest,
): Uint8Array {
  return digest.hmacSha256(secret, concatBytes([PROOF_LABELS[role], hello, welcome]));
}

/** Frame-level I/O on a connection during its handshake. */
class HandshakeChannel {
  readonly #clock: Clock;
  readonly #connection: Connection;
  readonly #reader: FrameReader;
  /** Whether the peer has authenticated. */
  isProven = false;
  roundTripMs = 0;

  constructor(connection: Connection, reader: FrameReader, clock: Clock) {
    this.#clock = clock;
    this.#connection = connection;
    this.#reader = reader;
  }

  async send(type: number, payload: Uint8Array): Promise<void> {
    await this.#connection.write(singleFrame(type, payload));
  }

  /** Sends a frame and returns the payload of the response, which must have type `responseType`. */
  async exchange(type: number, payload: Uint8Array, responseType: number): Promise<Uint8Array> {
    const sentMs = this.#clock.monotonicMs();
    await this.send(type, payload);
    const response = await this.receive(responseType);
    this.roundTripMs = this.#clock.monotonicMs() - sentMs;
    return response;
  }

  /**
   * Runs one side of the handshake within its timeout. If this side rejects the handshake, sends
   * the reason so that both sides can log it.
   */
  run(steps: () => Promise<Session>): Promise<Session> {
    return this.withTimeout(HANDSHAKE_TIMEOUT_MS, () =>
      steps().catch(async (cause) => {
        if (cause instanceof HandshakeError && !cause.byPeer) {
          await this.send(FrameType.Refuse, encodeRejection(cause)).catch(() => {});
        }
        throw cause;
      }));
  }

  /** Runs `work` and closes the connection if it fails or takes longer than `limitMs`. */
  async withTimeout<T>(limitMs: number, work: () => Promise<T>): Promise<T> {
    let late = false;
    const timer = this.#clock.setTimer(limitMs, () => {
      late = true;
      this.#connection.close();
    });
    try {
      return await work();
    } catch (cause) {
      this.#connection.close();
      if (late) throw new CodecError(`no handshake within ${limitMs} ms`);
      throw cause;
    } finally {
      timer.cancel();
    }
  }

  /** Returns a copy of the next frame's payload. Throws unless the frame has the given type. */
  async receive(type: number): Promise<Uint8Array> {
    const frame = await receiveFrame(this.#connection, this.#reader);
    if (frame.type === FrameType.Refuse) throw decodeRejection(frame.payload, this.isProven);
    if (frame.type !== type) {
      throw new CodecError(`unexpected frame of type ${frame.type} in the handshake`);
    }
    return frame.payload.slice();
  }
}

/** Reads one complete frame. Throws `CodecError` on malformed input or at the end of the stream. */
export async function receiveFrame(connection: Connection, reader: FrameReader): Promise<Frame> {
  for (;;) {
    const frame = reader.next();
    if (frame !== undefined) return frame;
    const count = await connection.read(reader.readBuffer());
    if (count === null) throw new CodecError("the other side closed the connection");
    reader.filled(count);
  }
}

function decodeRejection(payload: Uint8Array, isProven: boolean): HandshakeError {
  const code = REJECTION_CODES[payload[0]] ?? "malformed";
  const text = reasonText(payload.subarray(1));
  return new HandshakeError(code, `rejected by the peer (${code}): ${text}`, true, isProven);
}

function encodeRejection({ code, message }: HandshakeError): Uint8Array {
  return concatBytes([new Uint8Array([REJECTION_CODES.indexOf(code)]), reasonBytes(message)]);
}

/** Parameters of an outgoing handshake. */
interface Dialling {
  readonly kind: number;
  /** Expected ID of the acceptor. Control calls may use "" to accept any node. */
  readonly wantedNodeId: NodeId;
  /** The version to propose, one of {@linkcode supportedVersions}. */
  readonly version: number;
}

/**
 * Performs the dialler's side of the handshake. On failure, closes the connection and rejects with
 * `HandshakeError`, `CodecError` or the connection's error. See {@linkcode olderVersion} for
 * retrying.
 */
export function dialHandshake(
  connection: Connection,
  reader: FrameReader,
  environment: TransportEnvironment,
  dialling: Dialling,
): Promise<Session> {
  const channel = new HandshakeChannel(connection, reader, environment.clock);
  return channel.run(() => introduce(channel, environment, dialling));
}

async function introduce(
  channel: HandshakeChannel,
  environment: TransportEnvironment,
  dialling: Dialling,
): Promise<Session> {
  const { kind, wantedNodeId, version } = dialling;
  const hello = encodeHello(environment, dialling);
  const welcome = await channel.exchange(FrameType.Hello, hello, FrameType.Welcome);
  const fields = new BytesReader(welcome);
  checkVersion(fields.u16(), { oldest: version, newest: version }, "the acceptor");
  const session = readIntroduction(fields, kind, version);
  const introduction = welcome.subarray(0, welcome.length - PROOF_BYTES);
  const proof = fields.raw(PROOF_BYTES);
  fields.end();
  const { digest } = environment;
  const secret = listSecrets(environment).find((candidate) =>
    digest.equal(proof, computeProof("acceptor", hello, introduction, candidate, digest))
  );
  if (secret === undefined) {
    throw new HandshakeError("secret", "the acceptor does not have the same cluster secret");
  }
  channel.isProven = true;
  if (wantedNodeId !== "" && session.nodeId !== wantedNodeId) {
    throw new HandshakeError(
      "wrong-node",
      `expected node ${wantedNodeId}, but reached node ${session.nodeId}`,
    );
  }
  if (kind === LinkKind.Link && session.clusterId !== environment.clusterId()) {
    throw new HandshakeError("cluster", `the acceptor is in cluster "${session.clusterId}"`);
  }
  const ownProof = computeProof("dialler", hello, welcome, secret, digest);
  await channel.exchange(FrameType.Proof, ownProof, FrameType.Ready);
  return { ...session, roundTripMs: channel.roundTripMs };
}

/**
 * Performs the acceptor's side of the handshake. Fails in the same way as {@linkcode
 * dialHandshake}. `isOutlived` returns true if a newer incarnation of the dialling node is already
 * connected.
 */
export function acceptHandshake(
  connection: Connection,
  reader: FrameReader,
  environment: TransportEnvironment,
  isOutlived: (session: Session) => boolean,
): Promise<Session> {
  const channel = new HandshakeChannel(connection, reader, environment.clock);
  return channel.run(async () => {
    const hello = await channel.withTimeout(
      HELLO_TIMEOUT_MS,
      () => channel.receive(FrameType.Hello),
    );
    const { dialler, wantedNodeId } = decodeHello(hello, supportedVersions(environment));
    validateDialler(dialler, wantedNodeId, environment);
    const writer = new BytesWriter(256).u16(dialler.version);
    writeIntroduction(writer, environment);
    const introduction = writer.view();
    const { digest } = environment;
    const [secret] = listSecrets(environment);
    const welcome = concatBytes([
      introduction,
      computeProof("acceptor", hello, introduction, secret, digest),
    ]);
    const proof = await channel.exchange(FrameType.Welcome, welcome, FrameType.Proof);
    const expected = computeProof("dialler", hello, welcome, secret, digest);
    if (!digest.equal(proof, expected)) {
      throw new HandshakeError("secret", "the dialler does not have the same cluster secret");
    }
    const session = { ...dialler, roundTripMs: channel.roundTripMs };
    if (session.kind === LinkKind.Link && isOutlived(session)) throw supersededError(session);
    await channel.send(FrameType.Ready, NO_BYTES);
    return session;
  });
}

/** Creates the error that rejects the older of two processes with the same node ID. */
export function supersededError({ nodeId, bootNonce }: Session): HandshakeError {
  return new HandshakeError(
    "outlived",
    `a newer process than boot nonce ${bootNonce} is running as node ${nodeId}`,
  );
}

function validateDialler(
  dialler: PeerIdentity,
  wantedNodeId: NodeId,
  environment: TransportEnvironment,
): void {
  if (wantedNodeId !== "" && wantedNodeId !== environment.nodeId) {
    throw new HandshakeError(
      "wrong-node",
      `this is node ${environment.nodeId}, not ${wantedNodeId}`,
    );
  }
  if (dialler.kind !== LinkKind.Link) return;
  const clusterId = environment.clusterId();
  if (wantedNodeId === "") throw new CodecError("a link handshake must specify the target node");
  if (dialler.nodeId === environment.nodeId) {
    throw new HandshakeError("wrong-node", `node ${environment.nodeId} dialled itself`);
  }
  if (clusterId === "") throw new HandshakeError("not-ready", "this node is in no cluster yet");
  if (dialler.clusterId !== clusterId) {
    throw new HandshakeError(
      "cluster",
      `this node is in cluster "${clusterId}", the dialler in "${dialler.clusterId}"`,
    );
  }
}
