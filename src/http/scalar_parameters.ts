// Parses the numbers, durations and booleans of query parameters and headers, in the forms that
// programming languages print. Invalid input throws `RequestError`.

import { type DurationUnit, parseDurationMs } from "../base/duration.ts";
import { parseWholeNumber } from "../base/number_text.ts";
import { invalidHeader, invalidParameter, type RequestError } from "./problem.ts";

/** A query parameter or header that takes a number. */
export interface NumberField {
  readonly name: string;
  readonly isHeader?: boolean;
  /** Inclusive bounds, in milliseconds for a duration. The defaults are 0 and no bound. */
  readonly min?: number;
  readonly max?: number;
  /** The valid values, in words that follow the field's name in an error. */
  readonly rule: string;
}

export function parseInteger(text: string, field: NumberField): number {
  return checkBounds(parseWholeNumber(restorePlus(text)), text, field);
}

/** Returns milliseconds, which may have a fraction. A number alone is in `unit`. */
export function parseDuration(text: string, unit: DurationUnit, field: NumberField): number {
  return checkBounds(parseDurationMs(restorePlus(text), unit), text, field);
}

/** Restores the sign in `+5` or `1e+06`, which a query decodes as a space unless it is escaped. */
function restorePlus(text: string): string {
  return text.includes(" ") ? text.replace(/(^|e) /i, "$1+") : text;
}

function checkBounds(value: number | undefined, text: string, field: NumberField): number {
  const { min = 0, max = Infinity } = field;
  if (value !== undefined && value >= min && value <= max) return value;
  throw describeInvalid(text, field);
}

function describeInvalid(text: string, { name, isHeader, rule }: NumberField): RequestError {
  const reason = /\d,\d/.test(text)
    ? `a comma is ambiguous, so write a decimal point and no separators; ${rule}`
    : rule;
  return (isHeader ? invalidHeader : invalidParameter)(name, text, reason);
}

/** Parses a boolean parameter. It is true without a value, and false if it is absent. */
export function parseFlag(parameters: ReadonlyMap<string, string>, name: string): boolean {
  const text = parameters.get(name);
  if (text === undefined || /^(?:false|0)$/i.test(text)) return false;
  if (/^(?:true|1|)$/i.test(text)) return true;
  throw invalidParameter(name, text, "must be true, false, 1, 0 or empty");
}
