// Parsers for the arguments of the geospatial commands: positions, units and searches.

import { CommandError } from "../../../redis_data/command_error.ts";
import { isValidPoint, type Point, type Shape } from "../../../redis_data/geohash.ts";
import type { Key } from "../../../store/types.ts";
import { syntaxError } from "../../errors.ts";
import { parseInteger } from "../arguments.ts";
import { parseScore, tryParseDouble } from "./scores.ts";

const METERS_BY_UNIT: ReadonlyMap<string, number> = new Map([
  ["m", 1],
  ["km", 1000],
  ["ft", 0.3048],
  ["mi", 1609.34],
]);

/** Where the arguments of a search command name its center and its destination. */
export interface SearchForm {
  readonly center: "point" | "member" | "option";
  readonly store?: "first" | "option";
}

interface Area {
  readonly shape: Shape;
  /** Length of the unit in which the request gives and gets distances. */
  readonly unitMeters: number;
}

export interface Search extends Area {
  readonly source: Key;
  /** A position, or the member at that position. */
  readonly center: Point | string;
  readonly destination: Key | undefined;
  /** Whether the stored scores are distances instead of geohashes. */
  readonly storesDistances: boolean;
  readonly order: "ASC" | "DESC" | undefined;
  readonly count: number;
  /** Whether the search ends at the first `count` matches. */
  readonly takesAny: boolean;
  /** The options that add to each match of the reply. */
  readonly details: ReadonlySet<"WITHDIST" | "WITHHASH" | "WITHCOORD">;
}

/** Returns the length of a unit in meters. Throws `CommandError`. */
export function parseUnit(text: string): number {
  const meters = METERS_BY_UNIT.get(text.toLowerCase());
  if (meters !== undefined) return meters;
  throw new CommandError("ERR unsupported unit provided. please use M, KM, FT, MI");
}

/** Parses a position. Throws `CommandError`. */
export function parsePoint(longitude: string, latitude: string): Point {
  const point = { longitude: parseScore(longitude), latitude: parseScore(latitude) };
  if (isValidPoint(point)) return point;
  const shown = [point.longitude, point.latitude]
    .map((degrees) => degrees.toFixed(6).replace("Infinity", "inf"));
  throw new CommandError(`ERR invalid longitude,latitude pair ${shown.join()}`);
}

function parseLength(text: string, name: string): number {
  const length = tryParseDouble(text);
  if (length === undefined) throw new CommandError(`ERR need numeric ${name}`);
  return length;
}

function parseCircle(radiusText: string, unit: string): Area {
  const radius = parseLength(radiusText, "radius");
  if (radius < 0) throw new CommandError("ERR radius cannot be negative");
  const unitMeters = parseUnit(unit);
  return { shape: { radius: radius * unitMeters }, unitMeters };
}

function parseBox(widthText: string, heightText: string, unit: string): Area {
  const [width, height] = [parseLength(widthText, "width"), parseLength(heightText, "height")];
  if (width < 0 || height < 0) throw new CommandError("ERR height or width cannot be negative");
  const unitMeters = parseUnit(unit);
  return { shape: { width: width * unitMeters, height: height * unitMeters }, unitMeters };
}

/** Returns the keys that follow STORE or STOREDIST among the options of GEORADIUS. */
export function findStoreKeys(options: readonly string[]): Key[] {
  const keys: Key[] = [];
  for (let at = 0; at + 1 < options.length; at++) {
    const option = options[at].toUpperCase();
    if (option === "STORE" || option === "STOREDIST") keys.push(options[++at]);
  }
  return keys;
}

/** Parses a request of the GEOSEARCH or GEORADIUS family. Throws `CommandError`. */
export function parseSearch(words: readonly string[], form: SearchForm): Search {
  let at = 1;
  const next = () => words[at++];
  const hasMore = (count: number) => at + count <= words.length;
  let destination = form.store === "first" ? next() : undefined;
  const source = next();
  const isFree = form.center === "option";
  let center = isFree ? undefined : form.center === "member" ? next() : parsePoint(next(), next());
  let area = isFree ? undefined : parseCircle(next(), next());
  let order: Search["order"];
  let count = Infinity;
  let takesAny = false;
  let storesDistances = false;
  const details = new Set<"WITHDIST" | "WITHHASH" | "WITHCOORD">();
  while (hasMore(1)) {
    const option = next().toUpperCase();
    const hasCircle = area !== undefined && "radius" in area.shape;
    const hasBox = area !== undefined && !hasCircle;
    if (option === "WITHDIST" || option === "WITHHASH" || option === "WITHCOORD") {
      details.add(option);
    } else if (option === "ASC" || option === "DESC") order = option;
    else if (option === "ANY") takesAny = true;
    else if (option === "COUNT" && hasMore(1)) {
      count = parseInteger(next());
      if (count <= 0) throw new CommandError("ERR COUNT must be > 0");
    } else if (option === "STOREDIST" && form.store === "first") storesDistances = true;
    else if ((option === "STORE" || option === "STOREDIST") && form.store === "option") {
      if (!hasMore(1)) throw syntaxError();
      destination = next();
      storesDistances = option === "STOREDIST";
    } else if (!isFree) throw syntaxError();
    else if (option === "FROMMEMBER" && hasMore(1) && typeof center !== "object") center = next();
    else if (option === "FROMLONLAT" && hasMore(2) && typeof center !== "string") {
      center = parsePoint(next(), next());
    } else if (option === "BYRADIUS" && hasMore(2) && !hasBox) area = parseCircle(next(), next());
    else if (option === "BYBOX" && hasMore(3) && !hasCircle) {
      area = parseBox(next(), next(), next());
    } else throw syntaxError();
  }
  if (destination !== undefined && details.size > 0) {
    const what = isFree ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS";
    throw new CommandError(
      `ERR ${what} is not compatible with WITHDIST, WITHHASH and WITHCOORD options`,
    );
  }
  const lacks = (options: string) =>
    new CommandError(`ERR exactly one of ${options} can be specified for ${words[0]}`);
  if (center === undefined) throw lacks("FROMMEMBER or FROMLONLAT");
  if (area === undefined) throw lacks("BYRADIUS and BYBOX");
  if (takesAny && count === Infinity) {
    throw new CommandError("ERR the ANY argument requires COUNT argument");
  }
  // COUNT alone asks for the nearest members.
  if (count < Infinity && !takesAny) order ??= "ASC";
  return { ...area, source, center, destination, storesDistances, order, count, takesAny, details };
}
