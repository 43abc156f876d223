import { assertEquals } from "@std/assert";
import { WAIVERS } from "./waivers.ts";

Deno.test("every waiver quotes a sentence of the guarantees", () => {
  const page = new URL("../../../docs/reference/guarantees.md", import.meta.url);
  const text = Deno.readTextFileSync(page).replaceAll(/\s+/g, " ");
  const unfounded = Object.entries(WAIVERS).filter(([, sentence]) => !text.includes(sentence));
  assertEquals(unfounded, [], "delete these waivers, or quote their sentences as they are now");
});
