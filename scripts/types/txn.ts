// Compile-time check that the SDK's types for `POST /txn` match the server's schema. If they
// differ, `deno task types` fails with the name of the missing field. This file is never executed.

import type { z } from "zod";
import type { TxnDocument, TxnOperation } from "../../src/client/txn.ts";
import type { OPERATIONS } from "../../src/http/txn/operations.ts";
import type { TxnSchema } from "../../src/http/txn/txn_schema.ts";

type Checked = z.input<typeof OPERATIONS[number]["schema"]>;

type MembersOf<Union, Op> = Union extends { readonly op: infer Own }
  ? Op extends Own ? keyof Union : never
  : never;

/** For each operation, the fields that exist in only one of the two definitions. */
type Differences = {
  readonly [Op in Checked["op"] | TxnOperation["op"]]:
    | Exclude<MembersOf<Checked, Op>, MembersOf<TxnOperation, Op>>
    | Exclude<MembersOf<TxnOperation, Op>, MembersOf<Checked, Op>>;
};

/** An operation as the SDK sends it, with the ID of its lease in place of the lease. */
type Sent<Operation> = {
  [Name in keyof Operation]: Name extends "lease" ? Exclude<Operation[Name], object>
    : Operation[Name];
};

type None<Nothing extends never> = Nothing;
type Accepted<Wide, Narrow extends Wide> = Narrow;

export type SameMembers = None<Differences[keyof Differences]>;
export type SameDocument = None<
  | Exclude<keyof z.input<typeof TxnSchema>, keyof TxnDocument>
  | Exclude<keyof TxnDocument, keyof z.input<typeof TxnSchema>>
>;
export type EveryOperationPasses = Accepted<Checked, Sent<TxnOperation>>;
