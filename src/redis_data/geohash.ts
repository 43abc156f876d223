// Geohashes with 26 bits for each coordinate, which are the scores of a geospatial index, and
// searches on a sphere. The bits of the two coordinates are interleaved, so each cell of a grid of
// 2^level by 2^level cells is one range of scores. The constants are those of Redis, whose scores
// and distances clients see.

export interface Point {
  readonly longitude: number;
  readonly latitude: number;
}

/** An area around a point, with its sizes in meters. */
export type Shape =
  | { readonly radius: number }
  | { readonly width: number; readonly height: number };

const LONGITUDE_MAX = 180;
/** Latitude at which the square Web Mercator map ends. */
const LATITUDE_MAX = 85.05112878;
const LEVEL_MAX = 26;
const CELLS = 2 ** LEVEL_MAX;
const EARTH_RADIUS_METERS = 6372797.560856;
const HALF_EQUATOR_METERS = 20037726.37;
const RADIANS_PER_DEGREE = Math.PI / 180;
const BASE_32 = "0123456789bcdefghjkmnpqrstuvwxyz";

export function isValidPoint({ longitude, latitude }: Point): boolean {
  return Math.abs(longitude) <= LONGITUDE_MAX && Math.abs(latitude) <= LATITUDE_MAX;
}

/** Moves bit i of a 16-bit number to bit 2i. */
function spreadBits(bits: number): number {
  bits = (bits | bits << 8) & 0x00ff00ff;
  bits = (bits | bits << 4) & 0x0f0f0f0f;
  bits = (bits | bits << 2) & 0x33333333;
  return (bits | bits << 1) & 0x55555555;
}

/** Inverts `spreadBits`, and ignores the odd bits. */
function gatherBits(bits: number): number {
  bits &= 0x55555555;
  bits = (bits | bits >>> 1) & 0x33333333;
  bits = (bits | bits >>> 2) & 0x0f0f0f0f;
  bits = (bits | bits >>> 4) & 0x00ff00ff;
  return (bits | bits >>> 8) & 0xffff;
}

function interleave(column: number, row: number): number {
  const combine = (x: number, y: number) => 2 * spreadBits(x) + spreadBits(y);
  return combine(column >>> 16, row >>> 16) * 2 ** 32 + combine(column & 0xffff, row & 0xffff);
}

/** Returns the cell of a coordinate. The greatest coordinate has a cell of its own. */
function findCell(degrees: number, degreesMax: number, cellCount: number): number {
  return Math.floor((degrees + degreesMax) / (2 * degreesMax) * cellCount);
}

function findMiddle(cell: number, degreesMax: number): number {
  const edge = (index: number) => -degreesMax + index / CELLS * (2 * degreesMax);
  return Math.min(degreesMax, (edge(cell) + edge(cell + 1)) / 2);
}

/** Returns the score of a valid point. */
export function encodePoint({ longitude, latitude }: Point, latitudeMax = LATITUDE_MAX): number {
  return interleave(
    findCell(longitude, LONGITUDE_MAX, CELLS),
    findCell(latitude, latitudeMax, CELLS),
  );
}

/** Returns the middle of a score's cell. Any score gives a valid point. */
export function decodePoint(score: number): Point {
  const [high, low] = [score / 2 ** 32 >>> 0, score >>> 0];
  const gather = (shift: number) =>
    gatherBits(high >>> shift) * 2 ** 16 + gatherBits(low >>> shift);
  return {
    longitude: findMiddle(gather(1), LONGITUDE_MAX),
    latitude: findMiddle(gather(0), LATITUDE_MAX),
  };
}

/** Returns the standard geohash of a point. Its eleventh character is always 0. */
export function formatGeohash(point: Point): string {
  const bits = encodePoint(point, 90);
  let text = "";
  for (let shift = 47; shift > 0; shift -= 5) text += BASE_32[Math.floor(bits / 2 ** shift) % 32];
  return `${text}0`;
}

/** Returns the great-circle distance in meters, by the haversine formula. */
export function measureDistance(a: Point, b: Point): number {
  const [from, to] = [a.latitude * RADIANS_PER_DEGREE, b.latitude * RADIANS_PER_DEGREE];
  const across = Math.sin(
    (b.longitude * RADIANS_PER_DEGREE - a.longitude * RADIANS_PER_DEGREE) / 2,
  );
  if (across === 0) return EARTH_RADIUS_METERS * Math.abs(to - from);
  const along = Math.sin((to - from) / 2);
  const haversine = along * along + Math.cos(from) * Math.cos(to) * across * across;
  return 2 * EARTH_RADIUS_METERS * Math.asin(Math.sqrt(Math.min(1, haversine)));
}

/** Returns a point's distance from the center in meters, or undefined if it is outside the shape. */
export function measureWithin(center: Point, shape: Shape, point: Point): number | undefined {
  if ("radius" in shape) {
    const distance = measureDistance(center, point);
    return distance <= shape.radius ? distance : undefined;
  }
  // The width of a box is measured at the point's latitude.
  const corner = { longitude: center.longitude, latitude: point.latitude };
  const isInside = measureDistance(center, corner) <= shape.height / 2 &&
    measureDistance(point, corner) <= shape.width / 2;
  return isInside ? measureDistance(center, point) : undefined;
}

/** Returns the greatest differences in degrees between the center and a point of the shape. */
function measureReach({ latitude }: Point, shape: Shape): Point {
  const [across, along] = "radius" in shape
    ? [shape.radius, shape.radius]
    : [shape.width / 2, shape.height / 2];
  const latitudeReach = along / EARTH_RADIUS_METERS / RADIANS_PER_DEGREE;
  // Meridians are closest together at the latitude that is nearest to a pole.
  const polar = Math.min(LATITUDE_MAX, Math.abs(latitude) + latitudeReach) * RADIANS_PER_DEGREE;
  const sine = Math.sin(Math.min(Math.PI, across / EARTH_RADIUS_METERS) / 2) / Math.cos(polar);
  return {
    longitude: 2 * Math.asin(Math.min(1, sine)) / RADIANS_PER_DEGREE,
    latitude: latitudeReach,
  };
}

/** Returns a level whose cells are somewhat larger than the shape. */
function estimateLevel({ latitude }: Point, shape: Shape): number {
  const meters = "radius" in shape ? shape.radius : Math.hypot(shape.width, shape.height) / 2;
  const narrowing = [66, 80].filter((bound) => Math.abs(latitude) > bound).length;
  const level = Math.ceil(Math.log2(HALF_EQUATOR_METERS / meters)) - 1 - narrowing;
  return Math.max(1, Math.min(LEVEL_MAX, level));
}

/** Offsets of a cell and its neighbours, in the order in which Redis returns unsorted matches. */
const NEIGHBOURHOOD = [
  [0, 0],
  [0, 1],
  [0, -1],
  [1, 0],
  [-1, 0],
  [1, 1],
  [-1, 1],
  [1, -1],
  [-1, -1],
];

/** Returns disjoint half-open ranges of scores that contain every point of the shape. */
export function coverShape(center: Point, shape: Shape): [from: number, to: number][] {
  const reach = measureReach(center, shape);
  for (let level = estimateLevel(center, shape);; level--) {
    const count = 2 ** level;
    const [west, column, east] = [-1, 0, 1].map((sign) =>
      findCell(center.longitude + sign * reach.longitude, LONGITUDE_MAX, count)
    );
    const [south, row, north] = [-reach.latitude, 0, reach.latitude].map((offset) =>
      Math.max(0, Math.min(count, findCell(center.latitude + offset, LATITUDE_MAX, count)))
    );
    // The cells at the greatest latitude count as part of the row below.
    const toRow = (index: number) => Math.min(count - 1, index);
    const span = Math.max(column - west, east - column, toRow(row) - south, toRow(north) - row);
    if (span > 1 && level > 1) continue;
    const cells = new Set<number>();
    for (const [right, up] of NEIGHBOURHOOD) {
      const [x, y] = [column + right, toRow(row) + up];
      if (x < west || x > east || y < toRow(south) || y > toRow(north)) continue;
      const wrapped = (x + count) % count;
      for (const own of wrapped === 0 ? [0, count] : [wrapped]) {
        cells.add(interleave(own, y));
        if (y + 1 === count) cells.add(interleave(own, count));
      }
    }
    const size = 4 ** (LEVEL_MAX - level);
    return Array.from(cells, (cell) => [cell * size, (cell + 1) * size]);
  }
}
