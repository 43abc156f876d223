// Compile-time checks that the internal types which nodes serialize match `wire_types.ts`. No
// module imports this one, so it costs nothing at run time; `deno task types` checks it.
//
// An error here means that a change to an internal type would change the peer protocol. Undo the
// change, convert to the wire type in the codec, or extend the wire type in a compatible way.

import type { MetaResult } from "../partition/mod.ts";
import type { ItemsQuery, RecordView } from "../store/types.ts";
import type * as Api from "./api_types.ts";
import type { ControlAnswer, ControlQuestion } from "./cluster/control.ts";
import type { RequestKind } from "./forward.ts";
import type { ManyReadPiece } from "./read_many_codec.ts";
import type { NodeReport } from "./report/node_report.ts";
import type { SurveyAnswer } from "./routing/leader_survey.ts";
import type * as Wire from "./wire_types.ts";

/**
 * `T` with every property required, at any depth, and without the values of records. Plain
 * assignability would not detect the rename of an optional property.
 */
type Shape<T> = T extends string | number ? T
  : T extends readonly (infer Element)[] ? Shape<Element>[]
  : T extends object ? { [Key in SerializedKey<T>]: Shape<Exclude<T[Key], undefined>> }
  : T;

type SerializedKey<T> = Exclude<keyof T, T extends RecordView ? "value" : never>;

type Matches<Internal, OnWire> = [Shape<Internal>] extends [Shape<OnWire>]
  ? ([Shape<OnWire>] extends [Shape<Internal>] ? true : false)
  : false;

type Assert<Condition extends true> = Condition;

/** `T` without the given properties, which must exist. The codec sends them in another form. */
type Without<T, Key extends keyof T> = Omit<T, Key>;

export type WireChecks = [
  Assert<Matches<`${RequestKind}`, `${keyof Wire.WireResponses}`>>,
  Assert<Matches<Api.Failure, Wire.WireFailure>>,
  Assert<Matches<Api.WriteAnswer, Wire.WireWriteResponse>>,
  Assert<Matches<Api.ReadAnswer, Wire.WireReadResponse>>,
  Assert<Matches<ItemsQuery, Wire.WireItemsRequest>>,
  Assert<Matches<Api.ItemsAnswer, Wire.WireItemsResponse>>,
  Assert<
    Matches<
      Without<Api.PageAnswer, "records">,
      Without<Wire.WirePageResponse, keyof Wire.WireRecordList>
    >
  >,
  Assert<
    Matches<
      Without<Api.JointPage, "parts" | "records" | "places">,
      Without<Wire.WireMultiPageResponse, "ok" | "partCount" | keyof Wire.WireRecordList>
    >
  >,
  Assert<
    Matches<Without<ManyReadPiece, "items">, Without<Wire.WireFirstPieceResponse, "itemCount">>
  >,
  Assert<
    Matches<
      Without<Api.ManyReadAnswer, "records" | "ranges" | "release">,
      Without<Wire.WireFirstPieceResponse, "itemCount" | "keyCount" | "rangeCounts" | "rest">
    >
  >,
  Assert<Matches<Api.UnchangedAnswer, Wire.WireUnchangedResponse>>,
  Assert<
    Matches<Without<Api.EventsAnswer, "events">, Without<Wire.WireEventsResponse, "eventCount">>
  >,
  Assert<Matches<Api.MomentLook, Wire.WireCutRequest>>,
  Assert<Matches<Api.MomentView, Wire.WireCutResponse>>,
  Assert<Matches<MetaResult, Wire.WireMetaResponse>>,
  Assert<Matches<SurveyAnswer, Wire.WireLeadsResponse>>,
  Assert<Matches<NodeReport, Wire.WireReportResponse>>,
  Assert<Matches<ControlQuestion, Wire.WireControlRequest>>,
  Assert<Matches<ControlAnswer, Wire.WireControlResponse>>,
];
