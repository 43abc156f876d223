// Rounds on the commands whose replies describe the server, and so differ from those of Redis.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { createHash } from "node:crypto";
import { COMMAND_TABLE } from "../../../../../src/redis/commands/table.ts";
import { encodeRequest } from "../../../../redis/client.ts";
import { plain } from "../../../../redis/comparable_replies.ts";
import { type Round, type Session, toFields } from "./round.ts";

const SLOTS = 16_384;
const NO_PERMISSION = /^error: NOPERM /;

export async function checkServer(round: Round): Promise<void> {
  const { name, env: { random } } = round;
  const session = await round.connect({ resp: random.pick([2, 3]) });
  const script = `return '${name}'`;
  const digest = createHash("sha1").update(script).digest("hex");
  await session.expect(
    ["CONFIG RESETSTAT", "OK"],
    ["INFO", /^# Server\r\nredis_version:7\.[^]*connected_clients:[1-9][^]*# Keyspace\r\n/],
    ["INFO replication", /^# Replication\r\nrole:master\r\n[^#]*$/],
    ["CONFIG SET appendonly yes list-compress-depth 0", "OK"],
    ["CONFIG SET appendonly no", /immutable/],
    ["CONFIG GET hash-max-*-value", /^hash-max-listpack-value,64,hash-max-ziplist-value,64$/],
    ["INFO commandstats", /^# Commandstats\r\n(cmdstat_[\w|-]+:calls=\d+,usec=\d+,.*\r\n)*$/],
    ["SLOWLOG RESET", "OK"],
    ["SLOWLOG LEN", /^\d+$/],
    ["SLOWLOG GET 1", /^(\d+,\d{10},\d{5,},[^]+)?$/],
    ["LATENCY LATEST", []],
    ["LOLWUT", /^Redis ver\. 7/],
    ["MODULE LIST", []],
    ["MEMORY STATS", /^peak\.allocated,\d+,.*,keys\.count,\d+,/],
    ["ACL WHOAMI", /^(root|default)$/],
    ["TIME", /^\d{10},\d{1,6}$/],
    ["LASTSAVE", /^\d{10}$/],
    ["ROLE", ["master", 0, []]],
    ["WAIT 1 0", /^[012]$/],
    ...["SAVE", "READONLY", "READWRITE", "ASKING", "SCRIPT DEBUG NO"]
      .map((request) => [request, "OK"] as const),
    ["BGSAVE", /^Background/],
    ["BGREWRITEAOF", /^Background/],
    ["SHUTDOWN", /^error: ERR Cannot shut down/],
    ["OBJECT HELP", /^OBJECT <subcommand>.*ENCODING/],
    [`SCRIPT EXISTS ${digest}`, [0]],
  );
  // A full cache evicts scripts, and other rounds flush it.
  await session.expect([["SCRIPT", "LOAD", script], digest]);
  await session.expect([`EVALSHA ${digest} 0`, new RegExp(`^(${name}$|error: NOSCRIPT)`)]);
  // A flush would fail the EVALSHA of other clients.
  if (round.isHealed) {
    await session.expect(["SCRIPT FLUSH", "OK"], [`EVALSHA_RO ${digest} 0`, /^error: NOSCRIPT/]);
  }
  await checkCommandTable(session);
  await session.expect(["QUIT", "OK"]);
}

async function checkCommandTable(session: Session): Promise<void> {
  const { random } = session.round.env;
  const all = [...COMMAND_TABLE.all()];
  const { name, arity, flags, summary } = random.pick(all);
  const [[shown, shownArity, shownFlags]] = await session.call<unknown[][]>(`COMMAND INFO ${name}`);
  const docs = toFields((await session.fields(`COMMAND DOCS ${name}`))[name], session.resp);
  assertEquals([shown, shownArity], [name, arity]);
  if (name !== "command") assertEquals([shownFlags, docs.summary], [flags, summary]);
  await session.expect(
    ["COMMAND COUNT", new Set(all.map((one) => one.name.split("|")[0])).size],
    ["COMMAND INFO mset", /^mset,-3,write.*,1,-1,2,@write,@string,@slow,request_policy:multi/],
    ["COMMAND INFO xinfo", /^xinfo,-2,.*xinfo\|stream,-3,readonly,2,2,1,/],
    ["COMMAND DOCS object", /subcommands,.*object\|encoding/],
    ["COMMAND LIST FILTERBY ACLCAT transaction", ["multi", "exec", "discard", "watch", "unwatch"]],
  );
  if (!session.round.isHealed) return;
  const names = (await session.call<string[][]>("COMMAND")).map(([one]) => one);
  assertEquals(
    names,
    (await session.call<string[]>("COMMAND LIST")).filter((one) => !/\|/.test(one)),
  );
}

/** Checks the commands with which one connection observes and controls another. */
export async function checkClients(round: Round): Promise<void> {
  const { name, env: { random } } = round;
  const admin = await round.connect();
  // A fault can keep another node's response from arriving in time.
  const other = await round.connect(round.isHealed ? {} : { node: admin.node });
  const list = `CLIENT LIST ID ${other.id}`;
  const [id] = await other.send(["CLIENT ID"]);
  round.endIfFailed(id);
  assertEquals(id, other.id);
  await other.expect(
    [`CLIENT SETNAME ${name}`, "OK"],
    ["CLIENT SETINFO LIB-NAME sim", "OK"],
    ["CLIENT SETINFO LIB-VER 1", "OK"],
    ["SELECT 2", "OK"],
    ["CLIENT INFO", new RegExp(`^id=${other.id} .* name=${name} .* db=2 .*lib-name=sim lib-ver=1`)],
  );
  await checkMonitor(round, other);
  const silenced = ["CLIENT REPLY SKIP", "ECHO a", "ECHO b", "CLIENT REPLY OFF", "ECHO c"]
    .concat("CLIENT REPLY ON").map((line) => encodeRequest(line.split(" "))).join("");
  await expectBytes(other, silenced, ["b", "OK"]);
  await expectBytes(other, `ECHO "a\\x41\\n b"\r\n\r\n  ECHO 'it\\'s'\n`, ["aA\n b", "it's"]);

  const blocked = other.send([`BLPOP ${name} 0`]);
  const isBlocked = async () => / flags=b /.test(await admin.call<string>(list));
  await round.waitFor("the client blocked", isBlocked);
  const withError = random.chance(0.5);
  const unblocked = await admin.call(`CLIENT UNBLOCK ${other.id}${withError ? " ERROR" : ""}`);
  const [reply] = await blocked;
  if (!/^error: UNBLOCKED client/.test(`${plain(reply)}`)) round.endIfFailed(reply);
  assertEquals([unblocked, reply instanceof Error], [1, withError]);

  const [, address] = / addr=(\S+)/.exec(await other.call<string>("CLIENT INFO"))!;
  await admin.expect(["CLIENT LIST TYPE normal", new RegExp(`^id=${admin.id} `, "m")]);
  const endings = [
    () => other.expect(["QUIT", "OK"]),
    () => expectBytes(other, 'ECHO "a\r\n', [/Protocol error: unbalanced quotes/]),
    // Bytes after the invalid one could reach a closed socket, whose reset discards the reply.
    () => expectBytes(other, "*1\r\n+", [/Protocol error: expected '\$'/]),
    () => expectBytes(other, "*1\r\n$x\r\n", [/Protocol error: invalid bulk length/]),
    () => expectBytes(other, "*x\r\n", [/Protocol error: invalid multibulk length/]),
    // A fault may have closed the connection already.
    () =>
      admin.expect([`CLIENT KILL ID ${other.id} ADDR ${address} TYPE normal SKIPME no`, /^[01]$/]),
  ];
  await admin.expect(
    [`CLIENT KILL ID ${other.id} USER nobody`, /^0$|No such user/],
    [`CLIENT KILL ID ${other.id} LADDR nowhere:1`, 0],
  );
  await random.pick(endings)();
  await round.waitFor("the connection closed", async () => await admin.call(list) === "");
  await admin.expect(["MULTI", "OK"], ["RESET", "RESET"], ["EXEC", /without MULTI|NOAUTH/]);
}

/** Checks that a monitor on any node sees a command of `sender`, but not its token. */
async function checkMonitor(round: Round, sender: Session): Promise<void> {
  const monitor = await round.connect();
  await monitor.expect(["MONITOR", "OK"]);
  const lines: string[] = [];
  monitor.client.onMessage = (line) => lines.push(String(line));
  await sender.expect(
    ["HELLO 2 AUTH default root", /^server,redis,/],
    [`ECHO ${round.name}`, round.name],
  );
  const ending = `] "ECHO" "${round.name}"`;
  await round.waitFor("the monitor saw a command", () => lines.some((one) => one.endsWith(ending)));
  assertEquals(lines.filter((line) => /"(AUTH|HELLO)".*"root"/.test(line)), []);
  monitor.client.close();
}

async function expectBytes(session: Session, bytes: string, expected: (string | RegExp)[]) {
  const replies = await session.exchange(bytes, expected.length);
  session.round.endIfFailed(replies);
  expected.forEach((one, i) => {
    if (one instanceof RegExp) assertMatch(`${plain(replies[i])}`, one);
    else assertEquals(replies[i], one, bytes);
  });
}

type SlotRange = [first: number, last: number, [host: string, port: number, id: string]];

/** Acts as a cluster-aware client and as a Sentinel client. */
export async function checkTopology(round: Round): Promise<void> {
  const { name, isHealed } = round;
  const session = await round.connect();
  const ranges = await session.call<SlotRange[]>("CLUSTER SLOTS");
  for (const [i, [first, , [, , id]]] of ranges.slice(1).entries()) {
    const [, last, [, , previousId]] = ranges[i];
    assert(first > last + Number(id === previousId), "slots overlap, are unsorted or unmerged");
  }
  const id = await session.call<string>("CLUSTER MYID");
  const port = round.env.locate(session.node).redis.split(":").at(-1);
  await session.expect(
    ["CLUSTER KEYSLOT {foo}bar", 12_182],
    ["SENTINEL MYID", id],
    ["SENTINEL REPLICAS mymaster", []],
    ["SENTINEL SLAVES mymaster", []],
    ["SENTINEL MASTERS", new RegExp(`^name,mymaster,ip,[^,]+,port,${port},runid,\\w{40},`)],
    ["SENTINEL MASTER other", /^name,other,.*flags,(s_down,o_down,)?master,/],
    ["SENTINEL SENTINELS mymaster", new RegExp(`^(?!.*${id})(name,.*sentinel.*)?$`)],
    ["SENTINEL CKQUORUM mymaster", isHealed ? /^OK / : /^(OK|error: NOQUORUM) /],
    [
      "SENTINEL GET-MASTER-ADDR-BY-NAME a",
      new RegExp(`^([^,]+,${port}${isHealed ? "" : "|null"})$`),
    ],
  );
  await round.waitFor("all slots had a leader", async () => {
    const shards = await session.call<[string, number[]][]>("CLUSTER SHARDS");
    const bounds = shards.flatMap(([, slots]) => slots);
    const nodes = await session.call<string>("CLUSTER NODES");
    return bounds.reduce((sum, bound, i) => sum + (i % 2 ? bound + 1 : -bound), 0) === SLOTS &&
      new RegExp(`^${id} \\S+ myself,master `, "m").test(nodes) &&
      /^cluster_state:ok/.test(await session.call<string>("CLUSTER INFO"));
  });
  if (ranges.length === 0) return;
  const slot = await session.call<number>(`CLUSTER KEYSLOT ${name}`);
  let address = round.env.random.pick(ranges)[2].slice(0, 2).join(":");
  let redirects = 0;
  await round.waitFor("the redirects ended", async () => {
    const direct = await round.connect({ address });
    await direct.expect(["SELECT 1", /not allowed in cluster mode/], ["MGET foo bar", /CROSSSLOT/]);
    const reply = await direct.call<string>(`APPEND ${name} ${redirects}`);
    const moved = /^error: MOVED (\d+) (\S+)$/.exec(reply);
    if (moved === null) return assertEquals<unknown>(reply, `${redirects}`.length), true;
    assertEquals(Number(moved[1]), slot);
    address = moved[2];
    redirects++;
    return false;
  });
  // A redirected write has no effect.
  await session.expect([`GETDEL ${name}`, `${redirects}`]);
  // A fault can take the only common master out of a list, or hide a subscriber's node.
  if (isHealed) await checkEveryMaster(round, session);
}

/** Checks that the replies of all masters add up, whichever lists other clients have read. */
async function checkEveryMaster(round: Round, session: Session): Promise<void> {
  const ranges = await session.call<SlotRange[]>("CLUSTER SLOTS");
  const keys = [..."abcdef"].map((letter) => `${round.name}/every/${letter}`);
  await session.expect(...keys.map((key) => [`SET ${key} 1`, "OK"] as const));
  const addresses = new Set(ranges.map(([, , [host, port]]) => `${host}:${port}`));
  await (await round.connect({ address: [...addresses][0] })).receive(`SUBSCRIBE ${keys[0]}`);
  const found: string[] = [];
  let subscriberCount = 0;
  for (const address of addresses) {
    const master = await round.connect({ address });
    found.push(...await master.call<string[]>(`KEYS ${round.name}/every/*`));
    subscriberCount += (await master.call<[string, number]>(`PUBSUB NUMSUB ${keys[0]}`))[1];
  }
  assertEquals([found.sort(), subscriberCount], [keys, 1]);
  await session.expect(...keys.map((key) => [`DEL ${key}`, 1] as const));
}

/** Checks authentication, and the limits of the token `a` of `../../tokens.ts`. */
export async function checkAccess(round: Round): Promise<void> {
  const { name } = round;
  const session = await round.connect({ token: null });
  if (await session.call("PING") === "PONG") {
    return await session.expect(["AUTH a", /without any password/], ["AUTH a a", /WRONGPASS/]);
  }
  const [own, foreign] = [`{t}a/${name}`, `{t}b/${name}`];
  const root = await round.connect({ node: session.node });
  await root.expect([`SET ${foreign} v`, "OK"]);
  await session.expect(
    [`GET ${own}`, /^error: NOAUTH/],
    ["HELLO 2", /^error: NOAUTH/],
    ["AUTH wrong", /^error: WRONGPASS/],
    ["AUTH b a", /^error: WRONGPASS/],
    ["AUTH a a", "OK"],
  );
  const forbidden = [
    ...["GET F", "DEL O F", "RENAME O F", "COPY F O", "WATCH F", "BLPOP O F 1", "LCS O F"],
    ...["EVAL return(1) 1 F", "EVAL return(redis.call('get',ARGV[1])) 0 F", "ZUNIONSTORE O 1 F"],
    ...["XREAD STREAMS F 0", "OBJECT ENCODING F", "COPY O O DB 2", "PUBLISH F m", "SUBSCRIBE F"],
    ...["PSUBSCRIBE *", "SUBSCRIBE __keyspace@0__:F", "PSUBSCRIBE __keyspace@0__:F*", "DBSIZE"],
    ...[
      "CLIENT TRACKING ON BCAST PREFIX F",
      "CLIENT KILL USER root",
      "MONITOR",
      "CONFIG SET timeout 0",
      "FLUSHDB",
    ],
  ].map((line) => line.replace(/(?<=[ :])[OF]\b/g, (one) => one === "O" ? own : foreign));
  await session.expect([`SET ${own} v`, "OK"]);
  await session.expect(...forbidden.map((line) => [line, NO_PERMISSION] as const));
  await session.expect([`KEYS *${name}`, [own]], ["CLIENT LIST", /^(.* user=a .*\n)+$/]);
  await session.receive(`psubscribe __keyspace@0__:*${name}`);
  await root.expect([`DEL ${foreign}`, 1], [`DEL ${own}`, 1]);
  await round.env.sleep(50);
  for (const [, , channel] of await session.receive()) {
    assertEquals(channel, `__keyspace@0__:${own}`);
  }
  await session.receive("punsubscribe");
  await session.expect(["RESET", "RESET"], [`GET ${own}`, /^error: NOAUTH/]);
}
