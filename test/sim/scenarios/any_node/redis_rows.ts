// The Redis rows of the table in `clients_test.ts`. Rows that are named after a library send the
// commands that the library sends.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { TestClient } from "../../../redis/client.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { awaitFailover, type Row, type Scene, type Setting, until } from "./scene.ts";

const REPLY_TIMEOUT_MS = 1000;
const ASK = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"];
const SAYS_WHAT_TO_DO = /connection closed|CLUSTERDOWN .*use another node/;

/** A hung node sends nothing, so only a client with a timeout, a sentinel or a balancer can leave it. */
const answers = ({ fault }: Setting) => fault !== "hung";
const isVoter = ({ victim }: Setting) => victim !== "read replica";

async function open({ process }: Scene, address: string): Promise<TestClient> {
  return new TestClient(await process.network.dial(address, REPLY_TIMEOUT_MS));
}

/** Sends requests on a new connection. Returns no replies if that fails or takes too long. */
function exchange(scene: Scene, address: string, ...requests: string[][]) {
  const replies = open(scene, address).then(async (client) => {
    const all = await client.pipeline(requests);
    client.close();
    return all;
  });
  return Promise.race([replies.catch(() => []), sleep(REPLY_TIMEOUT_MS).then(() => [])]);
}

/** Returns a row whose client waits at the victim for `ending`. */
function waitingRow(
  name: string,
  start: (client: TestClient) => Promise<{ ending: unknown }>,
): Row {
  return {
    name: `Redis ${name}`,
    applies: answers,
    async start(scene) {
      const { ending } = await start(await open(scene, `${scene.names[0]}:90`));
      return async () => void await ending;
    },
  };
}

/** Returns a row whose client writes at the master that `discover` finds, which is the victim. */
function sentinelRow(
  name: string,
  discover: (scene: Scene, attempt: number) => Promise<unknown>,
  applies = isVoter,
): Row {
  return {
    name: `Redis Sentinel, as ${name}`,
    applies,
    async start(scene) {
      const body = JSON.stringify({ partition: 0, to: scene.names[0] });
      const init = { method: "POST", headers: { "content-type": "application/json" }, body };
      await (await fetch(`${scene.urls[0]}/cluster/transfer`, init)).text();
      let master = `${scene.names[0]}:90`;
      await until(async () => String(await discover(scene, 0)) === master.replace(":", ","));
      let attempt = 0;
      return () =>
        until(async () => {
          const found = await discover(scene, attempt++);
          if (Array.isArray(found)) master = found.join(":");
          return (await exchange(scene, master, ["SET", name, "1"]))[0] === "OK";
        });
    },
  };
}

/** Returns the cluster-mode address of a key's master, from the first node that lists the slots. */
async function findSlotMaster(scene: Scene, key: string): Promise<string | undefined> {
  for (const name of scene.names) {
    const requests = [["CLUSTER", "KEYSLOT", key], ["CLUSTER", "SLOTS"]];
    const [slot, ranges] = await exchange(scene, `${name}:91`, ...requests);
    if (!Array.isArray(ranges)) continue;
    return ranges.find(([first, last]) => first <= slot && slot <= last)?.[2].slice(0, 2).join(":");
  }
}

export const REDIS_ROWS: readonly Row[] = [
  {
    name: "Redis standalone",
    applies: ({ fault }) => fault === "cut off",
    start: (scene) =>
      Promise.resolve(async () => {
        await sleep(4000);
        const [reply] = await exchange(scene, `${scene.names[0]}:90`, ["GET", "standalone"]);
        assertMatch(String(reply), SAYS_WHAT_TO_DO);
      }),
  },
  waitingRow("blocking", (client) => {
    const reply = client.call("BLPOP", "blocking", 0).catch(String);
    return Promise.resolve({ ending: reply.then((text) => assertMatch(text, SAYS_WHAT_TO_DO)) });
  }),
  waitingRow("pub/sub", async (client) => {
    await client.call("SUBSCRIBE", "news");
    return { ending: client.closed };
  }),
  waitingRow("tracking", async (client) => {
    await client.pipeline([["HELLO", 3], ["CLIENT", "TRACKING", "ON"], ["GET", "tracked"]]);
    const invalidated = new Promise((resolve) => client.onMessage = resolve);
    return { ending: Promise.race([invalidated, client.closed]) };
  }),
  {
    name: "Redis standalone, blocking, pub/sub and tracking behind a balancer",
    start: (scene) =>
      Promise.resolve(async () => {
        const address = `${scene.names[await awaitFailover(scene)]}:90`;
        const [blocked, listener, writer] = await Promise.all(
          [1, 2, 3].map(() => open(scene, address)),
        );
        await until(async () => (await writer.pipeline([["SET", "{b}cached", 0]]))[0] === "OK");
        const popped = blocked.call("BLPOP", "{b}jobs", 0);
        await listener.pipeline([["HELLO", 3], ["CLIENT", "TRACKING", "ON"], ["GET", "{b}cached"]]);
        const seen = new Set();
        listener.onMessage = ({ items }) => seen.add(items[0]);
        listener.send("SUBSCRIBE balanced\r\n");
        await until(() => seen.has("subscribe"));
        const writes = ["SET {b}cached 1", "RPUSH {b}jobs job", "PUBLISH balanced x"];
        await writer.pipeline(writes.map((line) => line.split(" ")));
        assertEquals(await popped, ["{b}jobs", "job"]);
        await until(() => seen.has("invalidate") && seen.has("message"));
      }),
  },
  {
    name: "Redis READONLY",
    applies: (setting) => setting.fault === "cut off" && !isVoter(setting),
    async start(scene) {
      const client = await open(scene, `${scene.names[0]}:90`);
      await client.pipeline([["READONLY"], ["SET", "readonly", "own"]]);
      return async () => {
        await sleep(5000);
        assertEquals(await client.call("GET", "readonly"), "own");
      };
    },
  },
  {
    name: "Redis cluster mode, with the cached reads of rueidis",
    start: (scene) =>
      Promise.resolve(async () => {
        await scene.other.set("cached", "new");
        const read = [
          "HELLO 3",
          "CLIENT TRACKING ON OPTIN",
          "CLIENT CACHING YES",
          "MULTI",
          "PTTL cached",
          "GET cached",
          "EXEC",
        ].map((line) => line.split(" "));
        await until(async () => {
          const master = await findSlotMaster(scene, "cached");
          const replies = master === undefined ? [] : await exchange(scene, master, ...read);
          if (!Array.isArray(replies[6])) return false;
          assert(replies[6][1].includes("new"));
          return true;
        });
      }),
  },
  // Lettuce queries only the first sentinel whose handshake succeeds, or keeps its old master.
  sentinelRow("Lettuce", async (scene) => {
    for (const name of scene.names) {
      const [hello, master] = await exchange(scene, `${name}:90`, ["HELLO", "3"], ASK);
      if (hello instanceof Map) return master;
    }
  }),
  // Redisson repeatedly queries one arbitrary sentinel.
  sentinelRow("Redisson", async (scene, attempt) => {
    const name = scene.names[attempt % scene.names.length];
    return (await exchange(scene, `${name}:90`, ["PING"], ASK))[1];
  }),
];
