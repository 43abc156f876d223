// Tests hash slots and hash tags against the published Redis Cluster test vectors.

import { assertEquals } from "@std/assert";
import { crc16, hashSlot, hashTag } from "../../src/base/slot.ts";

Deno.test("crc16() is CRC16-XMODEM", () => {
  assertEquals(crc16("123456789"), 0x31c3);
  assertEquals(crc16(""), 0);
});

Deno.test("slotOf() agrees with CLUSTER KEYSLOT", () => {
  assertEquals(hashSlot("123456789"), 12739);
  assertEquals(hashSlot("foo"), 12182);
  assertEquals(hashSlot("bar"), 5061);
  assertEquals(hashSlot("somekey"), 11058);
  assertEquals(hashSlot("foo{hash_tag}"), 2515);
  assertEquals(hashSlot("bar{hash_tag}"), 2515);
});

Deno.test("hashTag() returns the first complete tag, unless that tag is empty", () => {
  assertEquals(hashTag("{user1000}.following"), "user1000");
  assertEquals(hashTag("foo{}{bar}"), undefined);
  assertEquals(hashTag("foo{{bar}}zap"), "{bar");
  assertEquals(hashTag("foo{bar}{zap}"), "bar");
  assertEquals(hashTag("foo{bar"), undefined);
  assertEquals(hashTag("foo}bar{"), undefined);
  assertEquals(hashTag("}a{b}"), "b");
  assertEquals(hashSlot("foo{}{bar}"), crc16("foo{}{bar}") % 16384);
});

Deno.test("slotOf() hashes all eight bits of each byte", () => {
  assertEquals(hashSlot("\xff\x80"), crc16("\xff\x80") % 16384);
  assertEquals(crc16("\xff") === crc16("\x7f"), false);
});
