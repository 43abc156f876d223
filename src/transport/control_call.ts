// Control calls: a single request and response on a dedicated, mutually authenticated connection.
// The nodes need not be in a cluster yet, so these calls are used for bootstrapping and joining.

import { concatBytes } from "../base/bytes.ts";
import { CodecError } from "../base/codec.ts";
import type { NodeId } from "../base/ids.ts";
import { HANDSHAKE_FRAME_BYTES_MAX, PEER_CALL_SIZE_BYTES_MAX } from "../base/limits.ts";
import type { Address, Connection, TimerHandle } from "../platform/ports.ts";
import { type Caller, errorMessage, type TransportEnvironment } from "./environment.ts";
import { FrameReader, FrameType } from "./frame.ts";
import { singleFrame } from "./frame_writer.ts";
import {
  dialHandshake,
  LinkKind,
  olderVersion,
  receiveFrame,
  type Session,
  supportedVersions,
} from "./handshake.ts";
import { DIAL_TIMEOUT_MS, HANDSHAKE_TIMEOUT_MS } from "./parameters.ts";
import { reasonBytes, reasonText, ResponseStatus } from "./requests.ts";

const CALL_BUFFER_BYTES = 8 * 1024;

/** An authenticated connection of kind `LinkKind.Call`. */
interface OpenCall {
  readonly connection: Connection;
  readonly reader: FrameReader;
  readonly session: Session;
}

/** Dials and performs the handshake with the newest version that both nodes support. */
export async function openCall(
  environment: TransportEnvironment,
  dial: () => Promise<Connection>,
  wantedNodeId: NodeId,
): Promise<OpenCall> {
  for (let version = supportedVersions(environment).newest;;) {
    const connection = await dial();
    const reader = new FrameReader(CALL_BUFFER_BYTES, HANDSHAKE_FRAME_BYTES_MAX);
    try {
      const dialling = { kind: LinkKind.Call, wantedNodeId, version };
      const session = await dialHandshake(connection, reader, environment, dialling);
      return { connection, reader, session };
    } catch (cause) {
      const older = olderVersion(environment, version, cause);
      if (older === undefined) throw cause;
      version = older;
    }
  }
}

export function encodeCallReply(status: number, body: Uint8Array): Uint8Array {
  return singleFrame(FrameType.CallReply, concatBytes([new Uint8Array([status]), body]));
}

/** Returns the body of a successful reply, and throws the reason of any other. */
export async function receiveCallReply(
  connection: Connection,
  reader: FrameReader,
): Promise<Uint8Array> {
  const reply = await receiveFrame(connection, reader);
  if (reply.type !== FrameType.CallReply || reply.payload.length === 0) {
    throw new CodecError(`unexpected frame of type ${reply.type} as a reply`);
  }
  const body = reply.payload.slice(1);
  if (reply.payload[0] !== ResponseStatus.Ok) throw new Error(reasonText(body));
  return body;
}

/**
 * Calls the node at `address`. After the handshake, it has `timeoutMs` plus one round trip to
 * reply. `onVersion` receives the negotiated protocol version. `dial` replaces the direct dial.
 *
 * Rejects with an error that includes the address if the call fails. The node may still have
 * handled the call.
 */
export async function callAddress(
  environment: TransportEnvironment,
  address: Address,
  body: Uint8Array,
  timeoutMs: number,
  onVersion?: (version: number) => void,
  dial = (): Promise<Connection> =>
    environment.network.dial(environment.dialOverride(undefined, address), DIAL_TIMEOUT_MS),
): Promise<Uint8Array> {
  let waitMs = 0;
  if (body.length > PEER_CALL_SIZE_BYTES_MAX) {
    throw new Error(
      `Cannot call ${address}: ${body.length} bytes exceed the limit of ${PEER_CALL_SIZE_BYTES_MAX}`,
    );
  }
  let call: OpenCall | undefined;
  let timer: TimerHandle | undefined;
  let late = false;
  try {
    const { connection, reader, session } = call = await openCall(environment, dial, "");
    waitMs = timeoutMs + Math.ceil(session.roundTripMs);
    onVersion?.(session.version);
    timer = environment.clock.setTimer(waitMs, () => {
      late = true;
      connection.close();
    });
    await connection.write(singleFrame(FrameType.Call, body));
    reader.payloadBytesMax = PEER_CALL_SIZE_BYTES_MAX + 1;
    return await receiveCallReply(connection, reader);
  } catch (cause) {
    const reason = late ? `no reply within ${waitMs} ms` : errorMessage(cause);
    throw new Error(`Cannot call ${address}: ${reason}`, { cause });
  } finally {
    timer?.cancel();
    call?.connection.close();
  }
}

/**
 * Serves a single call on an accepted connection and then closes it. `relay` serves a request for a
 * tunnel. Never rejects.
 */
export async function serveCall(
  environment: TransportEnvironment,
  connection: Connection,
  reader: FrameReader,
  session: Session,
  handler: (body: Uint8Array, caller: Caller) => Promise<Uint8Array>,
  relay: (request: Uint8Array) => Promise<void>,
): Promise<void> {
  const { clock, log } = environment;
  const timer = clock.setTimer(HANDSHAKE_TIMEOUT_MS, () => connection.close());
  try {
    reader.payloadBytesMax = PEER_CALL_SIZE_BYTES_MAX;
    const frame = await receiveFrame(connection, reader);
    timer.cancel();
    if (frame.type === FrameType.Void) return; // the caller only tested the path
    if (frame.type === FrameType.Relay) return await relay(frame.payload);
    if (frame.type !== FrameType.Call) {
      throw new CodecError(`unexpected frame of type ${frame.type} as a call`);
    }
    let status: number = ResponseStatus.Ok;
    let body: Uint8Array;
    try {
      const { nodeId, clusterId } = session;
      body = await handler(frame.payload.slice(), { nodeId, clusterId });
    } catch (cause) {
      status = ResponseStatus.Failed;
      body = reasonBytes(errorMessage(cause));
    }
    await connection.write(encodeCallReply(status, body));
  } catch (cause) {
    log.log("warn", "control call failed", {
      event: "peer.control_call_failed",
      remote: connection.remote,
      reason: errorMessage(cause),
    });
  } finally {
    timer.cancel();
    connection.close();
  }
}
