// Compile-time checks that the internal types which nodes serialize match `wire_types.ts`. No
// module imports this one, so it costs nothing at run time; `deno task types` checks it.
//
// An error here means that a change to an internal type would change the peer protocol. Undo the
// change, convert to the wire type in the codec, or extend the wire type in a compatible way.

import type { MetaResult } from "../partition/mod.ts";
import type { ItemsQuery, RecordView } from "../store/types.ts";
import type * as Api from "./api/api_types.ts";
import type { ControlRequest, ControlResponse } from "./cluster/membership/control_messages.ts";
import type { CacheReportResponse } from "./peer/cache_codec.ts";
import type { RequestKind } from "./peer/peer_codec.ts";
import type { ManyReadPiece } from "./peer/read_many_codec.ts";
import type { KeySample } from "./report/hot_keys.ts";
import type { EdgeCopy } from "./report/edge_reports.ts";
import type { NodeReport } from "./report/node_report.ts";
import type { ReservationResponse } from "./peer/reservation_codec.ts";
import type { LeadsResponse } from "./cluster/health/member_polls.ts";
import type * as Wire from "./peer/wire_types.ts";

/**
 * Every path from the root of `T` to a primitive, as a string such as `.applied.replayed=true`.
 * Comparing the types themselves would miss the rename of an optional property, and the compiler
 * stops comparing recursive mapped types after three levels.
 */
type Paths<T> = T extends string ? (string extends T ? ":string" : `=${T}`)
  : T extends number ? ":number"
  : T extends boolean ? `=${T}`
  : T extends readonly (infer Element)[] ? `[]${Paths<Element>}`
  : T extends object ? Variant<T> | `${Variant<T>}.${PropertyPaths<T, DataKey<T>>}`
  : never;

type PropertyPaths<T, Key> = Key extends keyof T & string
  ? `${string extends Key ? "*" : Key}${Paths<T[Key]>}`
  : never;

/** The discriminant of a union member, so that each member's properties are compared separately. */
type Variant<T> = T extends { kind: infer Tag extends string } | { ask: infer Tag extends string }
  ? `(${Tag})`
  : "";

/** The keys of `T` except its discriminant, and except a record's value, which is sent as bytes. */
type DataKey<T> = Exclude<keyof T, "kind" | "ask" | (T extends RecordView ? "value" : never)>;

/** The paths that only one of the two types has. */
type Difference<Internal, OnWire> =
  | Exclude<Paths<Internal>, Paths<OnWire>>
  | Exclude<Paths<OnWire>, Paths<Internal>>;

/** Fails to compile, naming the differing paths, unless there are none. */
type AssertNone<Differing extends never> = Differing;

/** `T` without the given properties, which must exist. The codec sends them in another form. */
type Without<T, Key extends keyof T> = Omit<T, Key>;

export type WireChecks = [
  AssertNone<Difference<`${RequestKind}`, `${keyof Wire.WireResponses}`>>,
  AssertNone<Difference<Api.Failure, Wire.WireFailure>>,
  AssertNone<Difference<Api.WriteResponse, Wire.WireWriteResponse>>,
  AssertNone<Difference<Api.ReadResponse, Wire.WireReadResponse>>,
  AssertNone<
    Difference<Without<ItemsQuery, "snapshotId">, Without<Wire.WireItemsRequest, "moment">>
  >,
  AssertNone<Difference<Api.ItemsResponse, Wire.WireItemsResponse>>,
  AssertNone<
    Difference<
      Without<Api.PageResponse, "records">,
      Without<Wire.WirePageResponse, keyof Wire.WireRecordList>
    >
  >,
  AssertNone<
    Difference<
      Without<Api.MultiPartitionPage, "parts" | "records" | "positions">,
      Without<Wire.WireMultiPageResponse, "ok" | "partCount" | keyof Wire.WireRecordList>
    >
  >,
  AssertNone<
    Difference<Without<ManyReadPiece, "items">, Without<Wire.WireFirstPieceResponse, "itemCount">>
  >,
  AssertNone<
    Difference<
      Without<Api.ReadManyResponse, "records" | "ranges" | "release">,
      Without<Wire.WireFirstPieceResponse, "itemCount" | "keyCount" | "rangeCounts" | "rest">
    >
  >,
  AssertNone<Difference<Api.ValidationResponse, Wire.WireUnchangedResponse>>,
  AssertNone<Difference<Api.LeaseResponse, Wire.WireLeaseResponse>>,
  AssertNone<Difference<Api.CheckResponse, Wire.WireCheckResponse>>,
  AssertNone<
    Difference<
      Without<Api.EventsResponse, "events">,
      Without<Wire.WireEventsResponse, "eventCount">
    >
  >,
  AssertNone<Difference<ReservationResponse, Wire.WireReservationResponse>>,
  AssertNone<Difference<Api.CutProbe, Wire.WireCutRequest>>,
  AssertNone<Difference<Api.CutProbeResult, Wire.WireCutResponse>>,
  AssertNone<Difference<CacheReportResponse, Wire.WireCacheResponse>>,
  AssertNone<Difference<MetaResult, Wire.WireMetaResponse>>,
  AssertNone<Difference<LeadsResponse, Wire.WireLeadsResponse>>,
  AssertNone<Difference<NodeReport, Wire.WireReportResponse>>,
  AssertNone<Difference<EdgeCopy, Wire.WireEdgesResponse>>,
  AssertNone<Difference<KeySample, Wire.WireHotKeysResponse>>,
  AssertNone<Difference<ControlRequest, Wire.WireControlRequest>>,
  AssertNone<Difference<ControlResponse, Wire.WireControlResponse>>,
];
