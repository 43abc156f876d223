// Option parser for XADD and XTRIM: the trimming strategy and the ID of a new entry.

import { REDIS_STREAM_PIECES_MAX, REDIS_STREAM_TRIMMED_MAX } from "../../../base/limits.ts";
import { syntaxError } from "../../errors.ts";
import type { Stream, Trimming } from "../../../redis_data/stream.ts";
import { compareIds, millisecondsOf, type StreamId } from "../../../redis_data/stream_id.ts";
import { parseInteger } from "../arguments.ts";
import type { PlanCall } from "../command.ts";
import { CommandError } from "../../../redis_data/command_error.ts";
import { parseId } from "./stream_arguments.ts";

/** Requested ID of a new entry: explicit, `ms-*` or `*`. */
type NewId = StreamId | { readonly milliseconds: string } | "*";

export interface StreamOptions {
  readonly trimming?: Trimming;
  /** Whether NOMKSTREAM was given, so that a missing stream is not created. */
  readonly needsStream: boolean;
  readonly newId: NewId;
  /** Index of the first argument after the ID. */
  readonly end: number;
}

/** Parses the ID argument of XADD. Throws `CommandError`. */
function parseNewId(text: string): NewId {
  if (text === "*") return text;
  return text.endsWith("-*")
    ? { milliseconds: millisecondsOf(parseId(`${text.slice(0, -1)}0`)) }
    : parseId(text);
}

/** Returns the ID for a new entry. Throws `CommandError` unless it exceeds the stream's last ID. */
export function nextId(stream: Stream, newId: NewId, timeMs: number): StreamId {
  const requested = newId === "*"
    ? stream.idAt(timeMs)
    : typeof newId === "string"
    ? newId
    : stream.idWithin(newId.milliseconds);
  if (requested !== undefined && compareIds(requested, stream.last) > 0) return requested;
  throw new CommandError(
    "ERR The ID specified in XADD is equal or smaller than the target stream top item",
  );
}

/** Parses the options, followed by an ID if `isAdding` is set. Throws `CommandError`. */
export function parseStreamOptions({ words, context }: PlanCall, isAdding: boolean): StreamOptions {
  let needsStream = false;
  let keeps: number | StreamId | undefined;
  let isLoose = false;
  let limit: number | undefined;
  let newId: NewId = "*";
  let at = 2;
  for (; at < words.length; at++) {
    const option = words[at].toUpperCase();
    const isLast = at === words.length - 1;
    if ((option === "MAXLEN" || option === "MINID") && !isLast) {
      if (keeps !== undefined) {
        throw new CommandError(
          "ERR syntax error, MAXLEN and MINID options at the same time are not compatible",
        );
      }
      const hasSign = at + 2 < words.length && ["~", "="].includes(words[at + 1]);
      if (hasSign) at++;
      isLoose = hasSign && words[at] === "~";
      keeps = option === "MINID" ? parseId(words[++at]) : parseInteger(words[++at]);
      if (typeof keeps === "number" && keeps < 0) {
        throw new CommandError("ERR The MAXLEN argument must be >= 0.");
      }
    } else if (option === "LIMIT" && !isLast) {
      limit = parseInteger(words[++at]);
      if (limit < 0) throw new CommandError("ERR The LIMIT argument must be >= 0.");
    } else if (!isAdding) throw syntaxError();
    else if (option === "NOMKSTREAM") needsStream = true;
    else {
      newId = parseNewId(words[at]);
      break;
    }
  }
  const end = at + 1;
  if (keeps === undefined) {
    if (limit) {
      throw new CommandError(
        "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
      );
    }
    if (isAdding) return { needsStream, newId, end };
    throw new CommandError("ERR syntax error, XTRIM must be called with a trimming strategy");
  }
  if (!isLoose) {
    if (limit === undefined) {
      return { needsStream, newId, end, trimming: { keeps, pieceLength: 1, countMax: Infinity } };
    }
    throw new CommandError("ERR syntax error, LIMIT cannot be used without the special ~ option");
  }
  const pieceLength = context.encodings.streamPieceLength;
  const countMax = limit ??
    Math.min(REDIS_STREAM_PIECES_MAX * pieceLength, REDIS_STREAM_TRIMMED_MAX);
  const pieceSizeBytes = context.encodings.streamPieceSizeBytes;
  return {
    needsStream,
    newId,
    end,
    trimming: { keeps, pieceLength, pieceSizeBytes, countMax: countMax || Infinity },
  };
}
