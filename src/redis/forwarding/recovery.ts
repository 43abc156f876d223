// Learns the outcome of forwarded commands whose response was lost (invariant:
// forwarded-exactly-once). The sender issues a void receipt for each, in the partition's log:
//
// - If the command has committed, the operation returns the real receipt, with the response.
// - Otherwise the void receipt takes its place. The command can then never commit, even if its
//   leader is only slow, so the sender may run it again.

import { bytesFromLatin1 } from "../../base/bytes.ts";
import { IDEMPOTENCY_RETENTION_MS } from "../../base/limits.ts";
import type { Failure } from "../../node/service.ts";
import type { ReceiptResult } from "../../store/types.ts";
import type { RedisContext } from "../context.ts";
import { withNumber } from "../push/publication.ts";
import { decodeResponse, NOT_EXECUTED, type ReceiptAddress, type Response } from "./codec.ts";

type Context = Pick<RedisContext, "clock" | "service" | "dispatcher">;

/**
 * Returns the response to each command, which is the failure `unknown` if the partition does not
 * tell. The receipts must belong to one partition, and the commands were sent at `sentMs`.
 */
export async function recoverResponses(
  context: Context,
  addresses: readonly ReceiptAddress[],
  unknown: Failure,
  sentMs: number,
): Promise<Response[]> {
  const receipts = await issueVoidReceipts(context, addresses);
  // A sender that was paused for long cannot tell a missing receipt from an expired one.
  const mayHaveExpired = context.clock.monotonicMs() - sentMs >= IDEMPOTENCY_RETENTION_MS * 0.8;
  return await Promise.all(addresses.map((address, i) => {
    const receipt = receipts?.[i];
    if (receipt?.response !== undefined) return readReceipt(context, address, receipt);
    return { head: { failure: receipt === undefined || mayHaveExpired ? unknown : NOT_EXECUTED } };
  }));
}

async function issueVoidReceipts(
  context: Context,
  addresses: readonly ReceiptAddress[],
): Promise<readonly ReceiptResult[] | undefined> {
  const operations = addresses.map((address) => ({ kind: "receipt", ...address }) as const);
  const partition = context.service.partitionOf(addresses[0].key);
  const outcome = await context.dispatcher.submitAsNode(partition, { operations });
  return outcome.ok ? outcome.results as readonly ReceiptResult[] : undefined;
}

/**
 * Returns a stored response. It was written before the commit, so the numbers of its messages are
 * in the receipts of the partitions that the command has written.
 */
async function readReceipt(
  context: Context,
  { key, request }: ReceiptAddress,
  receipt: ReceiptResult,
): Promise<Response> {
  const { head, reply } = decodeResponse(bytesFromLatin1(receipt.response!));
  const places = await Promise.all((head.places ?? []).map(async (place) => {
    if (place.partition === context.service.partitionOf(key)) return withNumber(place, receipt);
    const [other] = await issueVoidReceipts(context, [{ key: place.key, request }]) ?? [];
    return other === undefined ? place : withNumber(place, other);
  }));
  return { head: { ...head, places }, reply };
}
