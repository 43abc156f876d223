// Tests how replies become Lua values, and how Lua values become replies.
// The expected replies are those of Redis 7.0.

import { defineScripts } from "./exchanges.ts";

Deno.test(defineScripts("scripts see RESP2 replies as lists and strings", 2, [
  [
    "return redis.call('hset', 'h', 'f', 'v') + redis.call('sadd', 's', 'm') + redis.call('zadd', 'z', 1.5, 'm')",
    3,
  ],
  ["return redis.call('xadd', 'x', '1-1', 'f', 'v')", "1-1"],
  ["return redis.call('hgetall', 'h')", ["f", "v"]],
  ["return redis.call('smembers', 's')", ["m"]],
  ["return redis.call('zrange', 'z', 0, -1, 'withscores')", ["m", "1.5"]],
  ["return redis.call('xread', 'streams', 'x', 0)", [["x", [["1-1", ["f", "v"]]]]]],
  [
    "return {type(redis.call('zscore', 'z', 'm')), type(redis.call('get', 'none')), redis.call('ping').ok}",
    ["string", "boolean", "PONG"],
  ],
  ["for i = 1, 1100 do redis.call('hset', 'H', i, i) redis.call('sadd', 'S', i) end", null],
  ["return {#redis.call('hgetall', 'H'), #redis.call('smembers', 'S')}", [2200, 1100]],
]));

Deno.test(defineScripts("scripts see RESP3 replies as marked tables, however long they are", 3, [
  [
    "return redis.call('hset', 'h', 'f', 'v') + redis.call('sadd', 's', 'm') + redis.call('zadd', 'z', 1.5, 'm', 'inf', 'p', '-inf', 'n')",
    5,
  ],
  ["return redis.call('xadd', 'x', '1-1', 'f', 'v')", "1-1"],
  ["redis.setresp(3) return redis.call('hgetall', 'h').map.f", "v"],
  ["redis.setresp(3) return tostring(redis.call('smembers', 's').set.m)", "true"],
  ["redis.setresp(3) return redis.call('zrange', 'z', 1, 1, 'withscores')[1][2].double * 2", 3],
  ["redis.setresp(3) return redis.call('xread', 'streams', 'x', 0).map.x", [["1-1", ["f", "v"]]]],
  [
    "redis.setresp(3) return tostring(redis.call('zscore', 'z', 'p').double) .. redis.call('zscore', 'z', 'n').double",
    "inf-inf",
  ],
  ["redis.setresp(3) return type(redis.call('get', 'none'))", "nil"],
  ["return type(redis.call('get', 'none'))", "boolean"],
  ["for i = 1, 1100 do redis.call('hset', 'H', i, i) redis.call('sadd', 'S', i) end", null],
  ["redis.setresp(3) local r = redis.call('hgetall', 'H') return {#r, r.map['1100']}", [0, "1100"]],
  ["redis.setresp(3) local r = redis.call('smembers', 'S') return {#r, tostring(r.set['1100'])}", [
    0,
    "true",
  ]],
]));

Deno.test(defineScripts(
  "a returned table becomes the reply that its marker names, if the marker has the right type",
  3,
  [
    ["return {map = {a = 1}}", [["a", 1]]],
    ["return {set = {a = true}}", ["a"]],
    ["return {double = 2.5}", 2.5],
    ["return {verbatim_string = {format = 'txt', string = 'text'}}", "text"],
    ["return {ok = 'two\\r\\nlines'}", "two  lines"],
    ["return {err = 'MY two\\nlines'}", "error: MY two lines"],
    ["return {7, ok = 1, err = 1, double = 'x', map = 1, set = 'x', big_number = 1}", [7]],
    ["return {7, verbatim_string = {format = 'txt', string = 1}}", [7]],
    ["return {7, ok = {}, double = {}}", [7]],
    ["return {tostring, 1}", [null, 1]],
  ],
));

Deno.test(defineScripts("the redis table and the base library validate their arguments", 2, [
  ["return redis.status_reply('a', 'b')", "error: ERR wrong number or type of arguments"],
  ["return redis.status_reply(1)", "error: ERR wrong number or type of arguments"],
  ["return {pcall(redis.setresp, 4)}", [null, "ERR RESP version must be 2 or 3."]],
  ["return {pcall(redis.sha1hex, 'a', 'b')}", [null, "ERR wrong number of arguments"]],
  ["return redis.sha1hex(12)", "7b52009b64fd0a2a49e6d8a939753077792b0554"],
  ["return {pcall(redis.call, 'get', true)}", [
    null,
    "ERR Lua redis lib command arguments must be strings or integers",
  ]],
  [
    "return {redis.replicate_commands(), redis.REPL_ALL, redis.LOG_NOTICE, redis.REDIS_VERSION_NUM}",
    [1, 3, 2, 458767],
  ],
  [
    "local p = {'return ', '4', '', '2'} return load(function() return table.remove(p, 1) end)()",
    4,
  ],
  ["local t = {} rawset(t, 1, 5) return t", [5]],
  ["return (pcall(rawset, _G, 'x', 1))", null],
  [
    "error(12)",
    "error: ERR user_script:1: 12 script: 531d78cb0a3022f46aa8fcca247caa61d303b321, on @user_script:1.",
  ],
  [
    "error({err = 'MY own'})",
    "error: MY own script: d9985da68482da8fa8612170a35e52c2402bcd19, on @user_script:1.",
  ],
  [
    "return redis.call('incr')",
    "error: ERR Wrong number of args calling Redis command from script script: 5ec1df981d6970587b00ab8f88abcfbd2ca726e7, on @user_script:1.",
  ],
]));
