// Crosses every kind of client with every state of its node. Within ten seconds, each client works
// through another node that it knows, or has an error that says what to do. None stays silent.

import { assertEquals } from "@std/assert";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { COMMAND_ROWS } from "./command_rows.ts";
import { HTTP_ROWS } from "./http_rows.ts";
import { REDIS_ROWS } from "./redis_rows.ts";
import { type Row, type Setting, withScene } from "./scene.ts";
import { SDK_ROWS } from "./sdk_rows.ts";

const LIMIT_MS = 10_000;
const ROWS: readonly Row[] = [...SDK_ROWS, ...COMMAND_ROWS, ...HTTP_ROWS, ...REDIS_ROWS];
const SETTINGS: readonly Setting[] = [
  { victim: "leader", fault: "killed" },
  { victim: "leader", fault: "hung" },
  { victim: "leader", fault: "cut off" },
  { victim: "follower", fault: "killed" },
  { victim: "follower", fault: "hung" },
  { victim: "follower", fault: "cut off" },
  { victim: "read replica", fault: "killed" },
  { victim: "read replica", fault: "hung" },
  { victim: "read replica", fault: "cut off" },
];

for (const setting of SETTINGS) {
  Deno.test(`no client stays silent on a ${setting.victim} that is ${setting.fault}`, () =>
    withScene(setting, async (scene, strike) => {
      const rows = ROWS.filter((row) => row.applies?.(setting) ?? true);
      const checks = await Promise.all(rows.map((row) => row.start(scene)));
      await sleep(1000);
      strike();
      const problems = new Map(rows.map(({ name }) => [name, "silent"]));
      const done = checks.map((check, i) =>
        check().then(
          () => problems.delete(rows[i].name),
          (error) => problems.set(rows[i].name, String(error)),
        )
      );
      await Promise.race([Promise.all(done), sleep(LIMIT_MS)]);
      assertEquals(Object.fromEntries(problems), {});
    }));
}
