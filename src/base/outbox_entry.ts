// The operations that an outbox's entry may have. Each writes only the key that it names. A proxy
// checks a submission against this rule, and `kv outbox retry` a rejection's record.

/** The operations that discard what another writer may have stored meanwhile. */
export const REPLACING_OPERATIONS: readonly string[] = ["put", "delete", "touch"];
const OPERATIONS = [...REPLACING_OPERATIONS, "increment", "sum", "min", "max", "append"];
/** The fields of leases and ranges, and those whose result nobody would see. */
const REFUSED_FIELDS = ["lease", "leaseKey", "only", "previous", "prefix", "prefix64", "others"];

/** Returns the name of an operation or a field that an entry may not have, if `txn` has one. */
export function findStrayName(
  txn: { readonly if: readonly object[]; readonly then: readonly { readonly op: string }[] },
): string | undefined {
  const items = [...txn.if, ...txn.then];
  return txn.then.find(({ op }) => !OPERATIONS.includes(op))?.op ??
    REFUSED_FIELDS.find((name) => items.some((item) => name in item));
}
