import { assertEquals } from "@std/assert";
import { WAIVERS } from "./waivers.ts";

Deno.test("every waiver quotes a sentence of the guarantees", () => {
  const folder = new URL("../../../docs/reference/", import.meta.url);
  const text = ["guarantees.md", "rare-cases.md"]
    .map((page) => Deno.readTextFileSync(new URL(page, folder))).join("\n").replaceAll(/\s+/g, " ");
  const unfounded = Object.entries(WAIVERS).filter(([, sentence]) => !text.includes(sentence));
  assertEquals(unfounded, [], "delete these waivers, or quote their sentences as they are now");
});
