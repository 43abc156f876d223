// The transaction operation that issues a receipt. It changes no record, so it takes effect outside
// the overlay, when its transaction is applied (`../../receipts.ts`).

import { Feature } from "../../../base/levels.ts";
import { CodecError } from "../../../base/codec.ts";
import { readKey, readRequestId, writeKey, writeRequestId } from "../../entries/fields.ts";
import type { ReceiptOperation } from "../../types.ts";
import { noKey, type OperationRow } from "../operation.ts";

const HAS_REQUEST = 1;
const HAS_RESPONSE = 2;

/** Layout: key | number count u32 | flags u8 | request ID, if any | response blob, if any */
export const receipt: OperationRow<ReceiptOperation> = {
  level: Feature.receipts,
  stores: false,
  readsValue: noKey,
  // A void receipt counts as a write, so that it waits for a prepared transaction with the real one.
  touches: ({ key, request, response }) => [
    { start: key, isRange: false, writes: request !== undefined && response === undefined },
  ],
  write(writer, { key, numberCount = 0, request, response }) {
    writeKey(writer, key);
    writer.u32(numberCount);
    writer.u8((request ? HAS_REQUEST : 0) | (response === undefined ? 0 : HAS_RESPONSE));
    if (request !== undefined) writeRequestId(writer, request);
    if (response !== undefined) writer.u32(response.length).latin1(response);
  },
  read(reader) {
    const key = readKey(reader);
    const numberCount = reader.u32();
    const flags = reader.u8();
    if (flags > (HAS_REQUEST | HAS_RESPONSE)) {
      throw new CodecError(`Cannot read receipt: unknown flags ${flags}`);
    }
    const request = flags & HAS_REQUEST ? { request: readRequestId(reader) } : {};
    const response = flags & HAS_RESPONSE ? { response: reader.latin1(reader.u32()) } : {};
    return { kind: "receipt", key, numberCount, ...request, ...response };
  },
  run: () => ({ kind: "receipt", number: 0, follows: false }),
};
