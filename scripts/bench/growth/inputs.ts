// The inputs of `bench growth`: those of `bench stalls` with small arguments, so that only the
// state of the cluster can make them expensive.

import { type HttpInput, httpInputs } from "../stalls/http_inputs.ts";
import { fixturesOf, redisInputs } from "../stalls/redis_inputs.ts";
import { findStandIn } from "./axes.ts";

/** The size of a request: its number of keys, members or operations. */
export const REQUEST_SIZE = 4;

export interface Input {
  /** A Redis template, or the method and the label of an HTTP request. */
  readonly label: string;
  readonly fixtures: readonly string[];
  readonly http?: HttpInput & { readonly method: string };
}

/** Small changes of large data, which `bench stalls` has no reason to try. */
const FURTHER_TEMPLATES: readonly string[] = [
  "ltrim @list 1 -1",
  "lindex @list -1",
  "lrange @list -4 -1",
  "lrem @list 1 9",
  "xadd @stream MINID 1-1 * f v",
  "xtrim @stream MINID 1-2",
  "xinfo stream @stream",
  "zrange @zset -4 -1",
  "zrangebyscore @zset -inf +inf LIMIT 0 4",
  "zremrangebyscore @zset -inf 1",
  "expire @hash 100000",
  "eval return(redis.call('hincrby',KEYS[1],'n',1)) 1 @hash",
  "eval redis.call('lpush',KEYS[1],1)redis.call('sadd',KEYS[2],ARGV[1]) 2 @list @set x",
  "eval_ro return(redis.call('zcard',KEYS[1])) 1 @zset",
  "MULTI ; ( RPUSH @list % ; ZADD @zset % n% ; XADD @stream * f v ) ; EXEC",
];

/** Inputs that are only about the size of a word, or of a body that is rejected. */
const MERELY_LARGE = /\$huge|^eval\S* \$|^PSUBSCRIBE|nesting|1 MiB|large reads/;

function shrinkTemplate(template: string): string {
  const requests = [...new Set(template.split(" ; "))].join(" ; ");
  return requests.replace(/(?<=@)\w+/g, findStandIn).replace(" 8000000 ", " 8 ")
    .replace("$digits", "1").replace("$source", "return").replace(/\$(?!library|copier)\w+/g, "m1");
}

function shrinkRequest(method: string, input: HttpInput): Input {
  const rename = (text: string) => text.replace(/(?<=@|%40)\w+/g, findStandIn);
  const body = input.body && ((size: number) => {
    const built = input.body!(size);
    return typeof built === "string" ? rename(built) : built;
  });
  return {
    label: `${method} ${rename(input.label)}`,
    fixtures: [...new Set(input.fixtures?.map(findStandIn))],
    http: { ...input, method, target: rename(input.target), body },
  };
}

/** Returns the inputs of all Redis commands and HTTP routes. */
export function listInputs(): Input[] {
  const templates = [...redisInputs().values()].flat().filter((one) => !MERELY_LARGE.test(one));
  const commands = [...templates.map(shrinkTemplate), ...FURTHER_TEMPLATES]
    .map((label) => ({ label, fixtures: fixturesOf(label) }));
  const routes = [...httpInputs()].flatMap(([name, inputs]) =>
    inputs.filter(({ label }) => !MERELY_LARGE.test(label))
      .map((input) => shrinkRequest(name.split(" ")[0], input))
  );
  return [...new Map([...commands, ...routes].map((input) => [input.label, input])).values()];
}

/** Inputs that remove most of a fixture, which must then be loaded again. */
const CONSUMING = new RegExp(
  "^(?:(?:del|unlink|rename|renamenx|zremrangebylex|flushall|flushdb|DELETE \\S*) ?\\S*(?:@|prefix=k)" +
    "|DELETE /key/|ltrim @list 1 1|x(?:add|trim) @stream MAXLEN|xgroup (?:destroy|delconsumer))",
);

export function isConsuming({ label }: Input): boolean {
  return CONSUMING.test(label);
}
