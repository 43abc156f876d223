// Transaction operations that grant, renew and drop leases. Their key selects the partition and
// identifies the lease. They do not access the key's record, so they never conflict with a lock.

import { CodecError } from "../../../base/codec.ts";
import { Level } from "../../../base/levels.ts";
import { readKey, writeKey } from "../../entries/fields.ts";
import type { DropOperation, GrantOperation, RenewOperation } from "../../types.ts";
import { noKey, type OperationRow } from "../operation.ts";
import { failed } from "../txn_context.ts";

const common = {
  level: Level.Leases,
  stores: false,
  readsValue: noKey,
  touches: () => [],
  isLocal: true,
} as const;

/** Layout: TTL f64 | key */
export const grant: OperationRow<GrantOperation> = {
  ...common,
  write(writer, { key, ttlMs }) {
    if (ttlMs === 0) throw new CodecError("Cannot encode a TTL of 0");
    writer.integer(ttlMs);
    writeKey(writer, key);
  },
  read(reader) {
    const ttlMs = reader.integer();
    if (ttlMs === 0) throw new CodecError("Cannot read a lease with a TTL of 0");
    return { kind: "grant", key: readKey(reader), ttlMs };
  },
  run({ overlay }, operation) {
    if (!overlay.grant(operation)) return failed("too-many-leases");
    return { kind: "lease", lease: overlay.revision, ttlMs: operation.ttlMs };
  },
};

/** Layout: lease f64 | key */
export const renew: OperationRow<RenewOperation> = {
  ...common,
  write(writer, { key, lease }) {
    writer.integer(lease);
    writeKey(writer, key);
  },
  read(reader) {
    const lease = reader.integer();
    return { kind: "renew", key: readKey(reader), lease };
  },
  run({ overlay }, operation) {
    const ttlMs = overlay.renew(operation);
    if (ttlMs === undefined) return failed("no-lease");
    return { kind: "lease", lease: operation.lease, ttlMs };
  },
};

/** Layout: lease f64 | key */
export const drop: OperationRow<DropOperation> = {
  ...common,
  write: (writer, { key, lease }) => renew.write(writer, { kind: "renew", key, lease }),
  read: (reader) => ({ ...renew.read(reader), kind: "drop" }),
  run({ overlay }, operation) {
    const deletedCount = overlay.drop(operation);
    const dropped = deletedCount !== undefined;
    return { kind: "dropped", dropped, deletedCount: deletedCount ?? 0 };
  },
};
