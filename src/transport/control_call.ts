// Control calls: a single request and response on a dedicated, mutually authenticated connection.
// The nodes need not be in a cluster yet, so these calls are used for bootstrapping and joining.

import { concatBytes } from "../base/bytes.ts";
import { CodecError } from "../base/codec.ts";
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

/**
 * Calls the node at `address`. After the handshake, it has `timeoutMs` plus one round trip to
 * reply. `onVersion` receives the negotiated protocol version.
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
): Promise<Uint8Array> {
  const { clock, network } = environment;
  let waitMs = 0;
  if (body.length > PEER_CALL_SIZE_BYTES_MAX) {
    throw new Error(
      `Cannot call ${address}: ${body.length} bytes exceed the limit of ${PEER_CALL_SIZE_BYTES_MAX}`,
    );
  }
  let connection: Connection | undefined;
  let timer: TimerHandle | undefined;
  let late = false;
  try {
    const target = environment.dialOverride(undefined, address);
    let reader: FrameReader;
    for (let version = supportedVersions(environment).newest;;) {
      connection = await network.dial(target, DIAL_TIMEOUT_MS);
      reader = new FrameReader(CALL_BUFFER_BYTES, HANDSHAKE_FRAME_BYTES_MAX);
      try {
        const dialling = { kind: LinkKind.Call, wantedNodeId: "", version };
        const session = await dialHandshake(connection, reader, environment, dialling);
        waitMs = timeoutMs + Math.ceil(session.roundTripMs);
        onVersion?.(version);
        break;
      } catch (cause) {
        const older = olderVersion(environment, version, cause);
        if (older === undefined) throw cause;
        version = older;
      }
    }
    timer = clock.setTimer(waitMs, () => {
      late = true;
      connection?.close();
    });
    await connection.write(singleFrame(FrameType.Call, body));
    reader.payloadBytesMax = PEER_CALL_SIZE_BYTES_MAX + 1;
    const reply = await receiveFrame(connection, reader);
    if (reply.type !== FrameType.CallReply || reply.payload.length === 0) {
      throw new CodecError(`unexpected frame of type ${reply.type} as a reply`);
    }
    const replyBody = reply.payload.slice(1);
    if (reply.payload[0] !== ResponseStatus.Ok) {
      throw new Error(reasonText(replyBody));
    }
    return replyBody;
  } catch (cause) {
    const reason = late ? `no reply within ${waitMs} ms` : errorMessage(cause);
    throw new Error(`Cannot call ${address}: ${reason}`, { cause });
  } finally {
    timer?.cancel();
    connection?.close();
  }
}

/** Serves a single call on an accepted connection and then closes it. Never rejects. */
export async function serveCall(
  environment: TransportEnvironment,
  connection: Connection,
  reader: FrameReader,
  session: Session,
  handler: (body: Uint8Array, caller: Caller) => Promise<Uint8Array>,
): Promise<void> {
  const { clock, log } = environment;
  const timer = clock.setTimer(HANDSHAKE_TIMEOUT_MS, () => connection.close());
  try {
    reader.payloadBytesMax = PEER_CALL_SIZE_BYTES_MAX;
    const frame = await receiveFrame(connection, reader);
    timer.cancel();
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
    const reply = concatBytes([new Uint8Array([status]), body]);
    await connection.write(singleFrame(FrameType.CallReply, reply));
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
