// Tests the options of connection and server commands, and their errors.
// The expected replies are those of Redis 7.0.

import { defineExchanges } from "./exchanges.ts";

Deno.test(defineExchanges("HELLO and AUTH reject malformed options", [
  ["HELLO x", "error: ERR Protocol version is not an integer or out of range"],
  ["HELLO 4", "error: NOPROTO unsupported protocol version"],
  ["HELLO 3 AUTH default", "error: ERR Syntax error in HELLO option 'AUTH'"],
  ["HELLO 3 SETNAME", "error: ERR Syntax error in HELLO option 'SETNAME'"],
  [
    "HELLO 3 SETNAME é",
    "error: ERR Client names cannot contain spaces, newlines or special characters.",
  ],
  [
    "HELLO 3 AUTH other secret",
    "error: WRONGPASS invalid username-password pair or user is disabled.",
  ],
  ["HELLO 3 SETNAME a x", "error: ERR Syntax error in HELLO option 'x'"],
  [
    "AUTH secret",
    "error: ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?",
  ],
  ["AUTH default secret", "OK"],
  ["AUTH other secret", "error: WRONGPASS invalid username-password pair or user is disabled."],
  ["AUTH a b c", "error: ERR syntax error"],
  ["HGETALL none", []],
  ["PING a b", "error: ERR wrong number of arguments for 'ping' command"],
  ["SELECT -1", "error: ERR DB index is out of range"],
  ["SELECT 16", "error: ERR DB index is out of range"],
  ["SELECT x", "error: ERR value is not an integer or out of range"],
  ["SELECT 15", "OK"],
]));

Deno.test(defineExchanges("CLIENT subcommands validate their arguments", [
  ["CLIENT LIST TYPE", "error: ERR syntax error"],
  ["CLIENT LIST TYPE x", "error: ERR Unknown client type 'x'"],
  ["CLIENT LIST TYPE normal x", "error: ERR syntax error"],
  ["CLIENT LIST TYPE master", ""],
  ["CLIENT LIST TYPE replica", ""],
  ["CLIENT LIST ID", "error: ERR syntax error"],
  ["CLIENT LIST ID x", "error: ERR Invalid client ID"],
  ["CLIENT LIST ID 999999", ""],
  ["CLIENT LIST x", "error: ERR syntax error"],
  ["CLIENT KILL ID 0", "error: ERR client-id should be greater than 0"],
  ["CLIENT KILL ID 999999", 0],
  ["CLIENT KILL ID 1 x", "error: ERR syntax error"],
  ["CLIENT KILL SKIPME maybe", "error: ERR syntax error"],
  ["CLIENT KILL x y", "error: ERR syntax error"],
  ["CLIENT KILL nowhere:1", "error: ERR No such client"],
  ["CLIENT KILL TYPE slave", 0],
  ["CLIENT KILL USER default", 0],
  ["CLIENT UNBLOCK 999999 x", "error: ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"],
  ["CLIENT UNBLOCK x", "error: ERR value is not an integer or out of range"],
  ["CLIENT UNBLOCK 999999 error", 0],
  ["CLIENT REPLY x", "error: ERR syntax error"],
  ["CLIENT NO-EVICT x", "error: ERR syntax error"],
  ["CLIENT NO-EVICT on", "OK"],
]));

Deno.test(defineExchanges("CLIENT TRACKING rejects incompatible modes and overlapping prefixes", [
  ["CLIENT TRACKING x", "error: ERR syntax error"],
  ["CLIENT TRACKING ON REDIRECT", "error: ERR syntax error"],
  [
    "CLIENT TRACKING ON REDIRECT 999999",
    "error: ERR The client ID you want redirect to does not exist",
  ],
  ["CLIENT TRACKING ON BCAST PREFIX", "error: ERR syntax error"],
  ["CLIENT TRACKING ON PREFIX a", "error: ERR PREFIX option requires BCAST mode to be enabled"],
  ["CLIENT TRACKING ON BCAST OPTIN", "error: ERR OPTIN and OPTOUT are not compatible with BCAST"],
  [
    "CLIENT TRACKING ON OPTIN OPTOUT",
    "error: ERR You can't specify both OPTIN mode and OPTOUT mode",
  ],
  [
    "CLIENT TRACKING ON BCAST PREFIX a PREFIX ab",
    "error: ERR Prefix 'a' overlaps with another provided prefix 'ab'. Prefixes for a single client must not overlap.",
  ],
  ["CLIENT TRACKING ON BCAST PREFIX ab", "OK"],
  [
    "CLIENT TRACKING ON BCAST PREFIX a",
    "error: ERR Prefix 'a' overlaps with an existing prefix 'ab'. Prefixes for a single client must not overlap.",
  ],
  ["CLIENT TRACKING ON BCAST PREFIX c", "OK"],
  [
    "CLIENT TRACKING ON",
    "error: ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode.",
  ],
  ["CLIENT TRACKINGINFO", ["flags", ["on", "bcast"], "redirect", 0, "prefixes", ["ab", "c"]]],
  ["CLIENT GETREDIR", 0],
  ["CLIENT TRACKING OFF", "OK"],
  ["CLIENT GETREDIR", -1],
  ["CLIENT TRACKING ON OPTIN", "OK"],
  [
    "CLIENT TRACKING ON OPTOUT",
    "error: ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode.",
  ],
  [
    "CLIENT TRACKING ON BCAST",
    "error: ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode.",
  ],
  [
    "CLIENT CACHING no",
    "error: ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.",
  ],
  ["CLIENT CACHING x", "error: ERR syntax error"],
  ["CLIENT CACHING yes", "OK"],
  ["CLIENT TRACKING OFF", "OK"],
  ["CLIENT TRACKING ON OPTOUT", "OK"],
  [
    "CLIENT CACHING yes",
    "error: ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.",
  ],
  ["CLIENT CACHING no", "OK"],
]));

Deno.test(defineExchanges("RESET restores the name, the database and the transaction state", [
  ["CLIENT SETNAME a", "OK"],
  ["SET k zero", "OK"],
  ["SELECT 1", "OK"],
  ["WATCH k", "OK"],
  ["SET k one", "OK"],
  ["MULTI", "OK"],
  ["RESET", "RESET"],
  ["EXEC", "error: ERR EXEC without MULTI"],
  ["CLIENT GETNAME", null],
  ["MULTI", "OK"],
  ["GET k", "QUEUED"],
  ["EXEC", ["zero"]],
]));

Deno.test(defineExchanges("server commands validate their arguments", [
  [
    "CONFIG SET nothing 1",
    "error: ERR Unknown option or number of arguments for CONFIG SET - 'nothing'",
  ],
  [
    "CONFIG SET notify-keyspace-events ?",
    "error: ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - Invalid event class character. Use 'Ag$lshzxeKEtmdn'.",
  ],
  ["CONFIG SET notify-keyspace-events EKg$lshzxetd", "OK"],
  ["CONFIG GET notify-keyspace-events", ["notify-keyspace-events", "AKE"]],
  ["CONFIG SET notify-keyspace-events mKlg", "OK"],
  ["CONFIG GET notify-keyspace-events", ["notify-keyspace-events", "glKm"]],
  ["CONFIG SET notify-keyspace-events An", "OK"],
  ["WAIT x 0", "error: ERR value is not an integer or out of range"],
  ["WAIT 0 -1", "error: ERR timeout is negative"],
  ["WAIT 0 0", 0],
  ["BGSAVE x", "error: ERR syntax error"],
  ["BGSAVE SCHEDULE x", "error: ERR syntax error"],
  ["SLOWLOG GET -2", "error: ERR count should be greater than or equal to -1"],
  ["SLOWLOG GET x", "error: ERR count should be greater than or equal to -1"],
  ["SLOWLOG GET 0", []],
  ["LATENCY LATEST", []],
  ["COMMAND LIST x", "error: ERR syntax error"],
  ["COMMAND LIST x PATTERN a", "error: ERR syntax error"],
  ["COMMAND LIST FILTERBY x y", "error: ERR syntax error"],
  ["COMMAND LIST FILTERBY MODULE m", []],
  ["COMMAND INFO nope", [null]],
  ["COMMAND DOCS nope", []],
]));

Deno.test(defineExchanges("scripting commands validate their arguments", [
  ["EVAL return(1) 1", "error: ERR Number of keys can't be greater than number of args"],
  ["EVAL return(1) -1", "error: ERR Number of keys can't be negative"],
  ["EVAL return(1) x", "error: ERR value is not an integer or out of range"],
  ["SCRIPT LOAD return(1)", "930269f31393d0be681588b6ab08dccee7d6bb67"],
  ["SCRIPT FLUSH x", "error: ERR SCRIPT FLUSH only support SYNC|ASYNC option"],
  ["SCRIPT DEBUG no", "OK"],
  ["SCRIPT KILL", "error: NOTBUSY No scripts in execution right now."],
  ["FUNCTION LIST", []],
  ["FUNCTION FLUSH", "OK"],
  [
    "EVAL_RO return(redis.pcall('del','k')) 0",
    "error: ERR Write commands are not allowed from read-only scripts.",
  ],
  ["EVAL return(#KEYS..#ARGV) 0 a", "01"],
  ["EVAL return(#KEYS..#ARGV) 1 a", "10"],
  ["EVAL return(#KEYS..#ARGV) 1 a b", "11"],
]));
