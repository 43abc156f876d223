// Tests of the tmpfs-based full-disk fault.

import { assertEquals, assertThrows } from "@std/assert";
import { canMount, TmpfsDisks } from "../../chaos/systems/tmpfs_disks.ts";

function cannotMount(): boolean {
  if (canMount()) return false;
  console.log("skipped: requires root with permission to mount");
  return true;
}

Deno.test({
  name: "a full disk rejects writes until it is healed, and its files survive unmounting",
  ignore: cannotMount(),
  fn() {
    const folder = `${Deno.makeTempDirSync({ prefix: "pontoon-chaos-" })}/n1`;
    const write = () => Deno.writeFileSync(`${folder}/data`, new Uint8Array(50_000));
    const disks = new TmpfsDisks();
    try {
      disks.mount(folder);
      disks.mount(folder);
      Deno.writeTextFileSync(`${folder}/before`, "x");
      assertEquals(disks.isFull(folder), false);
      disks.fill(folder);
      assertEquals(disks.isFull(folder), true);
      assertThrows(write, Error, "No space left");
      disks.empty(folder);
      write();
    } finally {
      disks.close();
    }
    assertEquals([...Deno.readDirSync(folder)].map(({ name }) => name).sort(), ["before", "data"]);
    assertEquals(Deno.readTextFileSync("/proc/mounts").includes(folder), false);
    Deno.removeSync(`${folder}/..`, { recursive: true });
  },
});
