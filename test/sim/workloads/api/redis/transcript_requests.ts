// Generates the requests of the transcripts. After a change here, run `record.ts`.

import { SCRIPTS } from "../../../../redis/lua_scripts.ts";
import { generateRequest, REQUESTS_BY_FAMILY } from "../../../../redis/random_requests.ts";
import type { SeededRandom } from "../../../world/random.ts";
import { KEY_MARK, type Request, type Topic } from "./transcript.ts";

const LENGTH = 50;
const SCRIPTS_PER_TRANSCRIPT = 30;
const KEYS = ["k0", "k1", "k2", "k3", "k4", "texts", "stream0", "stream1"];

function split(text: string): string[] {
  return text.split(/ {3}|\n */).map((one) => one.trim()).filter((one) => one !== "");
}

function fill(template: string, random: SeededRandom, keyCount = 5): Request {
  const words = generateRequest(template, random).map((word) =>
    word.replace(/^k(\d)$/, (_, index) => `k${index % keyCount}`)
      .replace(/^(k\d$|k\*|texts$|stream\d$)/, `${KEY_MARK}$1`)
  );
  return template.startsWith("~") ? { words, isUnordered: true } : { words };
}

/** Templates whose replies depend on how keys are partitioned, or that name unprefixed keys. */
const UNSUITABLE = / block .* streams X X |^del .*M|^b\w+ .*K K .*0\.001|^blmpop/;
const TEMPLATES = REQUESTS_BY_FAMILY.filter((one) => !UNSUITABLE.test(one)).concat(split(`
  del K   del X   set K V ex|px|exat|pxat 0|-1|x   set K V nx xx   setex K 0|x V
  expire K x|1000 nx|xx|x |xx|gt   pexpire K 9223372036854775807   expire K -1   incr K   decrby K N|x
  incrby K 9223372036854775807   set K N   mset K V K   copy K K db x|16
  hrandfield K 0|x |withvalues   zrandmember K 0|x |withscores   srandmember K 0|x   spop K 0|-1|x
  hscan|sscan|zscan K x   blpop K 0.001   blmove K K left right 0.001
`));

/** For each type, the names of its commands and the templates that create values. */
const FOCUSES: readonly (readonly [names: RegExp, create: string])[] = [
  [/^(set|get|append|str|incr|decr|m[gs]et|lcs|p?expire|persist)/, "set K V"],
  [/^(bit|[sg]etbit)/, "setbit K B 1"],
  [/^h/, "hset K M V M V"],
  [/^(b?[lr]p|b?l[^c]|sort)/, "rpush K V V V"],
  [/^s[^et]/, "sadd K M M M"],
  [/^b?z/, "zadd K S M S M"],
  [/^x(add|len|r.*range|range|del|trim|setid|read |info)/, "xadd X N-* M V"],
  [/^x(group|readgroup|ack|pending|.*claim|info|del)/, "xadd X 9-* M V"],
  [/^x(readgroup|ack|pending|.*claim|info)/, "xreadgroup group g a|b count 2 streams X >"],
  [/^(copy|rename|type|exists|del|sort|z(union|inter|diff))/, "sadd|rpush K M M"],
];

function generateCommands(random: SeededRandom): Request[] {
  const [names, create] = random.pick(FOCUSES);
  const own = TEMPLATES.filter((one) => names.test(one.replace("~", "")));
  const setup = !names.test("xack") ? [] : ["stream0", "stream1"].flatMap((key) => [
    ...["1-1", "2-0", "3-2", "5-1", "7-0"].map((id) => `xadd ${key} ${id} M V`),
    `xgroup create ${key} g 0`,
    `xreadgroup group g a count 3 streams ${key} >`,
  ]);
  const templates = Array.from(
    { length: LENGTH - setup.length },
    () => random.pick(random.pick([own, own, own, own, [create], [create], TEMPLATES])),
  );
  const keyCount = random.pick([2, 3, 5]);
  return [...setup, ...templates].map((one) => fill(one, random, keyCount));
}

/**
 * For each type, the arguments with which a script adds item `i`, and templates. In these, `%` is a
 * position and `&` is the member at a position.
 */
const COLLECTIONS: readonly (readonly [add: string, templates: string])[] = [
  [
    "'rpush', key, member",
    `lrange K % %   lrange K 0 -1   lindex K %|-%   lset K % &   linsert K before|after & &   lrem K N &
    ltrim K N|% -1|-%   lpop|rpop K %   lpos K & rank 1|-1   llen K   lmove K K left|right left|right
    lpush K & &   sort K alpha limit % 5`,
  ],
  [
    "'hset', key, member, i",
    `hget K &   hmget K & &   hdel K & & &   hset K & % & V   hincrby K & N   ~hgetall K   ~hkeys K
    ~hvals K   hlen K   hexists K &   hstrlen K &   hsetnx K & V`,
  ],
  [
    "'sadd', key, member",
    `sismember K &   srem K & & &   sadd K & M   ~smembers K   scard K   smove K K &   ~sinter K K
    ~sdiff K K   sunionstore|sinterstore|sdiffstore K K K   sintercard 2 K K limit %`,
  ],
  [
    "'zadd', key, i * 7 % 400, member",
    `zscore K &   zrank|zrevrank K &   zrem K & &   zadd K % &   zincrby K % &   zcount K % %   zcard K
    zrange K 0 -1 withscores   zrange K % % |rev   zrangebyscore K % +inf limit % 9   zpopmin|zpopmax K %
    zremrangebyrank|zremrangebyscore K % %   zrangestore K K % -1   zinter|zdiff 2 K K withscores
    zunionstore K 2 K K`,
  ],
  [
    "'zadd', key, 0, member",
    `zrangebylex K [& (&|+   zrevrangebylex K [& (&|- limit N 9   zlexcount K [& +   zadd K 0 &
    zremrangebylex K [& (&   zrange K 0 -1   zrem K & &`,
  ],
  [
    "'xadd', key, (i + 1) .. '-1', 'f', member",
    `xrange K % + count %   xrevrange K % - count 9   xdel K %-1 %-1   xtrim K maxlen|minid %   xlen K
    xread count 9 streams K %   xgroup create K g|h 0|%   xgroup create K g 0   xgroup destroy K h
    xreadgroup group g a|b count % streams K >|>|0   xreadgroup group g|h a count % streams K >
    xack K g %-1 %-1   xpending K g   xclaim K g b 0 %-1 %-1 |force |justid   xgroup setid K g %
    xautoclaim K g a|c 0 % count 9 |justid   xgroup delconsumer K g a|b   xinfo groups K
    xinfo stream K   xinfo stream K full count 3`,
  ],
];
const ANY_TYPE = split("rename K K   copy K K replace   type K");
const PADDING = "-".repeat(50);

/** Fills collections beyond the size of an inline collection, and edits and reads them. */
function generateCollections(random: SeededRandom): Request[] {
  const [add, text] = random.pick(COLLECTIONS);
  const script = "local key = KEYS[1] for i = tonumber(ARGV[1]), ARGV[1] + 59 do " +
    `local member = ('%03d'):format(i) .. '${PADDING}' redis.pcall(${add}) end`;
  const grow = (key: number, from: number) => ({
    words: ["eval", script, "1", `${KEY_MARK}k${key}`, `${from}`],
  });
  const own = split(text);
  const position = () => random.int(random.pick([10, 100, 360]));
  const requests = Array.from({ length: LENGTH / 2 }, (): Request => {
    if (random.chance(0.1)) return grow(random.int(2), position());
    const request = fill(random.pick(random.chance(0.9) ? own : ANY_TYPE), random, 2);
    const words = request.words.map((word) =>
      word.replace("%", `${position()}`).replace("&", `${position()}`.padStart(3, "0") + PADDING)
    );
    return { ...request, words };
  });
  return [...[0, 60, 120, 180, 240, 300].map((from) => grow(0, from)), grow(1, 30), ...requests];
}

/** Scripts whose replies depend on the names of their keys, or that use another database. */
const UNSUITABLE_SCRIPTS = /upper\(\)|'select', 2/;
const SCRIPT_KEY = /(call\('(?:get|set|pttl|lpush|z\w+|sadd|smembers)', ')(?:\{a\})?/g;

function generateScripts(random: SeededRandom): Request[] {
  const scripts = SCRIPTS.filter((script) => !UNSUITABLE_SCRIPTS.test(script));
  return Array.from({ length: SCRIPTS_PER_TRANSCRIPT }, () => {
    const script = random.pick(scripts).replace(SCRIPT_KEY, `$1${KEY_MARK}`);
    return { words: ["eval", script, "2", `${KEY_MARK}k0`, `${KEY_MARK}k1`, "1", "b\xff"] };
  });
}

/**
 * Requests on the state of a connection. A `;` separates requests that are sent in sequence.
 * Pontoon validates options before it reads a key, so invalid options get a key of the right type.
 */
const CONNECTION = split(`
  ping |V |V   echo V   client setname M|V;client getname   client no-evict on|off|x   client x   nope M N
  client tracking on|on|off|x |bcast|optin|optout |optin|x;client trackinginfo;client tracking off
  client tracking on bcast prefix k0 prefix k1;client trackinginfo;client getredir;client tracking off
  client tracking on optin|optout;client caching yes|no|x;client trackinginfo;client tracking off
  client tracking on |bcast|optin;client tracking on |bcast|optout;client tracking off   client caching yes
  client tracking on redirect 999999|x   client tracking on prefix a   client getredir   hello 1|4|x   hello 2 x
  client tracking on bcast prefix k0 prefix k*|k1;client tracking off   client reply x   client list type x
  client list id x   client kill id 0|999999   client kill nowhere:1   client unblock 999999 |error|x
  select 16|-1|x   select 2|3|0;set K V;rpush K V;get K   select 2|3|0;copy K K db 0|2|3 |replace;type K
  select 2|0;sadd K M;rename K K;sort K alpha   multi;select 2|3;append K V;exec;strlen K   exec   discard
  multi;multi;watch K;set K V;exec|discard   multi;set K V;get;exec   multi;nope;exec   multi;exec x
  watch K;unwatch;multi;incr K;ping;exec   set k0 V;watch k0;append k0 V;multi;get k0;exec   unwatch
  del k0;watch k0;set k0 V;del k0;multi;set k1 V;exec   multi;set K V;keys k0;get K;client getname;exec
  eval return(1) x|-1|2   evalsha ffffffffffffffffffffffffffffffffffffffff 0   script load return(2)|(
  script exists ffffffffffffffffffffffffffffffffffffffff   script kill   script flush x
  set k0 V;getex k0 ex|px|x 0|x   del k0;sadd k0 M;sscan k0 0 count|x 0
  function list libraryname nothing   scan x   scan 0 count|x 0   flushdb x   ~keys k*   wait x 0   wait 0 -1   debug x   bgsave x
  config get databases|timeout|nothing   config set nothing 1   config set notify-keyspace-events ?
  command getkeys get|mset|nope|ping|lmove K V K V   command getkeys eval x 1 K   command getkeys sort K store K
  ~command list filterby pattern z*store|hs[ce]*|l?en|x[^r]l*   command list filterby module|x x   command info nope
`);

function generateConnection(random: SeededRandom): Request[] {
  return Array.from({ length: LENGTH / 2 }, () => random.pick(CONNECTION))
    .flatMap((line) => line.split(";").map((template) => fill(template, random, 2)));
}

/**
 * Geospatial requests. `P` is a position, `&` a member, `R` a length and `U` a unit. Distances are
 * stored only under `texts`, which no request reads, because their last digits depend on the C library.
 */
const GEO = split(`
  geoadd K |nx|xx|ch P & P &   geoadd K nx xx P &   geoadd K P & 1   geoadd K 181|x|0 86|0 &   geopos K & &
  geohash K & &   geodist K & & |U|x   zrange K 0 3 withscores   zrem K &   geopos K
  geosearch K frommember & byradius R U asc|desc |withdist |withcoord |withhash
  geosearch K fromlonlat P bybox R R U count 1|7|0 |desc |withdist   ~geosearch K fromlonlat P byradius R U
  geosearch K fromlonlat P byradius R|-1|x U count 999 any asc   geosearch K fromlonlat P frommember & bybox 1 1 m
  geosearch K byradius 1 m asc asc asc   geosearch K fromlonlat P asc asc any   geosearch K frommember none bybox 1 1 m
  geosearchstore k1 K fromlonlat P bybox R R U |withdist   geosearchstore texts K frommember & byradius R U storedist
  georadius|georadius_ro K P R U asc |withcoord|any|store   georadius K P R U count 5 store k1
  georadiusbymember|georadiusbymember_ro K & R U desc |withdist   georadiusbymember K & R U storedist texts
`);

/** Fills an inline or a large index around a place, which may be near a pole or the date line. */
function generateGeo(random: SeededRandom): Request[] {
  const [longitude, latitude] = random.pick([[13, 52], [179.5, -17], [-60, 83], [0, 0]]);
  const padding = random.pick(["", PADDING + PADDING]);
  const shift = (degrees: number) => degrees + 4 * random.float() - 2;
  const position = () =>
    [(shift(longitude) + 540) % 360 - 180, shift(latitude)].map((x) => x.toFixed(5));
  const placeholders: Record<string, () => string[]> = {
    K: () => [`${KEY_MARK}k${random.pick([0, 0, 0, 1])}`],
    P: position,
    "&": () => [random.int(170) + padding],
    R: () => [`${random.pick([20, 150, 40_000])}`],
    U: () => [random.pick(["km", "km", "MI", "m", "ft"])],
    k1: () => [`${KEY_MARK}k1`],
    texts: () => [`${KEY_MARK}texts`],
  };
  const members = Array.from({ length: 160 }, (_, i) => [...position(), i + padding]);
  const requests = Array.from({ length: LENGTH }, (): Request => {
    const template = random.pick(GEO);
    const words = template.replace("~", "").split(" ").map((part) => random.pick(part.split("|")))
      .flatMap((word) => word === "" ? [] : placeholders[word]?.() ?? word);
    return template.startsWith("~") ? { words, isUnordered: true } : { words };
  });
  return [{ words: ["geoadd", `${KEY_MARK}k0`, ...members.flat()] }, ...requests];
}

export const GENERATORS: Readonly<Record<Topic, (random: SeededRandom) => Request[]>> = {
  commands: generateCommands,
  scripts: generateScripts,
  collections: generateCollections,
  connection: generateConnection,
  geo: generateGeo,
};

/** Last request of every transcript, so that later checks have few keys to scan. */
export const CLEAN_UP: Request = { words: ["del", ...KEYS.map((key) => KEY_MARK + key)] };
