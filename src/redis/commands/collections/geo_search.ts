// Searches a geospatial index. It reads the ranges of scores that cover the area, and keeps the
// members that lie inside it.

import { REDIS_STEP_MEMBERS } from "../../../base/limits.ts";
import { Cost, isPauseDue, spend } from "../../../redis_data/budget.ts";
import { type CollectionKinds, isLargeCollection } from "../../../redis_data/codec.ts";
import { CommandError } from "../../../redis_data/command_error.ts";
import { coverShape, decodePoint, measureWithin, type Point } from "../../../redis_data/geohash.ts";
import { checkCount } from "../../../redis_data/large_collections.ts";
import { DoubleReply, type Reply } from "../../../redis_data/resp/reply.ts";
import { type Scored, SortedSet } from "../../../redis_data/sorted_set.ts";
import { mapInSteps, sortInSteps, type Steps } from "../../../redis_data/steps.ts";
import type { CollectionAccess } from "../command.ts";
import { parseSearch, type Search, type SearchForm } from "./geo_arguments.ts";

/** Work of decoding a score and measuring its distance. */
const CANDIDATE_UNITS = 3 * Cost.readMember;

interface Match extends Scored {
  /** Distance from the center, in the request's unit. */
  readonly distance: number;
}

export function distanceReply(distance: number): Reply {
  return distance.toFixed(4);
}

export function pointReply({ longitude, latitude }: Point): Reply {
  return [longitude, latitude].map((degrees) =>
    new DoubleReply(degrees.toFixed(17).replace(/\.?0+$/, ""))
  );
}

function findCenter(set: CollectionKinds["zset"], center: Search["center"]): Point {
  if (typeof center !== "string") return center;
  const score = set.score(center);
  if (score === undefined) throw new CommandError("ERR could not decode requested zset member");
  return decodePoint(score);
}

/** Sorts matches as requested, and keeps the first `count`. */
function* selectMatches(matches: Match[], { order, count }: Search): Steps<Match[]> {
  if (order === undefined) return matches;
  const sign = order === "ASC" ? 1 : -1;
  const sorted = yield* sortInSteps(matches, (a, b) => {
    spend(Cost.element);
    return sign * (a.distance - b.distance);
  });
  return sorted.slice(0, count);
}

function* findMatches(set: CollectionKinds["zset"], query: Search): Steps<Match[]> {
  const { shape, unitMeters, count, takesAny } = query;
  const center = findCenter(set, query.center);
  // All searches come first, so that one round fetches what an excerpt of the set lacks.
  const ranges = coverShape(center, shape)
    .map((scores) => scores.map((score) => set.countBelow(score, false)));
  let matches: Match[] = [];
  for (const [from, to] of ranges) {
    for (let at = from; at < to;) {
      const length = Math.min(REDIS_STEP_MEMBERS, takesAny ? count + at - from : Infinity);
      const candidates = set.slice(at, Math.min(to, at + length), true);
      at += candidates.length;
      spend(candidates.length * CANDIDATE_UNITS);
      for (const { member, score } of candidates) {
        const meters = measureWithin(center, shape, decodePoint(score));
        if (meters !== undefined) matches.push({ member, score, distance: meters / unitMeters });
        if (takesAny && matches.length === count) return yield* selectMatches(matches, query);
      }
      // Only the best matches are held, however many members the area has.
      if (matches.length > 2 * count) matches = yield* selectMatches(matches, query);
      if (isLargeCollection(set)) checkCount(Math.min(count, matches.length));
      if (isPauseDue()) yield;
    }
  }
  return yield* selectMatches(matches, query);
}

function describeMatch({ member, score, distance }: Match, { details }: Search): Reply {
  if (details.size === 0) return member;
  spend(Cost.edit);
  const reply: Reply[] = [member];
  if (details.has("WITHDIST")) reply.push(distanceReply(distance));
  if (details.has("WITHHASH")) reply.push(Math.trunc(score));
  if (details.has("WITHCOORD")) reply.push(pointReply(decodePoint(score)));
  return reply;
}

/** Handles a command of the GEOSEARCH or GEORADIUS family. */
export function search(words: readonly string[], form: SearchForm): CollectionAccess {
  const query = parseSearch(words, form);
  const { source, destination, storesDistances } = query;
  return {
    keys: destination === undefined ? [source] : [source, destination],
    *run(collections) {
      const set = collections.find(source, "zset");
      const matches = set === undefined ? [] : yield* findMatches(set, query);
      if (destination === undefined) {
        return yield* mapInSteps(matches, (match) => describeMatch(match, query));
      }
      const members = yield* mapInSteps(
        matches,
        ({ member, score, distance }) => ({ member, score: storesDistances ? distance : score }),
      );
      collections.replace(destination, "zset", yield* SortedSet.from(members));
      const event = words[0] === "geosearchstore" ? words[0] : "georadiusstore";
      collections.announce(destination, members.length > 0 ? event : "del");
      return members.length;
    },
  };
}
