// Tests that the log and snapshot recorded by `record_events.ts` (feature level 31) still replay
// identically, and that their events keep their names.

import { assertEquals } from "@std/assert";
import { listEvents } from "../../src/redis_data/events.ts";
import { replayRecordedLog } from "./recorded_log.ts";

const ALL_NAMES = `new expired evicted del expire persist rename_from rename_to copy_to restore set
  setrange append incrby incrbyfloat setbit pfadd lpush rpush lpop rpop linsert lset lrem ltrim
  sortstore sadd srem spop sinterstore sunionstore sdiffstore hset hdel hincrby hincrbyfloat zadd
  zincr zrem zpopmin zpopmax zremrangebyrank zremrangebyscore zremrangebylex zrangestore zinterstore
  zunionstore zdiffstore geosearchstore georadiusstore xadd xtrim xdel xsetid xgroup-create
  xgroup-setid xgroup-destroy xgroup-createconsumer xgroup-delconsumer`.split(/\s+/);

Deno.test("the keyspace events of v31 replay, from the log and from a snapshot", () => {
  for (const store of replayRecordedLog("events_v31.jsonl")) {
    const bounds = { eventsMax: 99, examinedMax: 99, sizeBytesMax: 1e6 };
    const { events } = store.freeze().history
      .read({ revision: 0, subIndex: 0 }, { kind: "prefix", prefix: "" }, bounds);
    const announced = events.flatMap((change) =>
      listEvents({ ...change, removal: change.kind === "put" ? undefined : "expired" })
    );
    assertEquals(announced.map(({ name, key }) => `${name} ${key}`), [
      ...ALL_NAMES.map((name) => `${name} all`),
      ..."lpop a,srem b,set c,hdel prepared,expire a,del b,rename_from c,rename_to d".split(","),
    ]);
  }
});
