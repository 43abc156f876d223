// Tests of commands that one frontend forwards to the frontend on a partition's leader.

import { assertEquals } from "@std/assert";
import { failure } from "../../../src/node/api/errors.ts";
import { openRequest, RequestKind } from "../../../src/node/peer/peer_codec.ts";
import { CommandForwarder } from "../../../src/node/routing/command_forwarding.ts";
import { OPTIONS, peek } from "../doubles.ts";

const ROUTERS = {
  local: () => (operation) => new Promise((done) => operation.local(undefined, 0, done)),
  remote: (leader) => async (operation) => {
    const { kind, reader } = openRequest(operation.encode());
    assertEquals([kind, reader.u32()], [RequestKind.ForwardedCommand, 3]);
    return operation.decode(await leader().receive(reader));
  },
};

for (const [place, createRoute] of Object.entries(ROUTERS)) {
  Deno.test(`a ${place} leader executes a forwarded command if it runs the frontend`, async () => {
    const forwarder = new CommandForwarder({ run: createRoute(() => forwarder) });
    const ask = () => peek(forwarder.ask(3, Uint8Array.of(1, 2), OPTIONS));
    const detail = "the leader's node does not run this frontend";
    assertEquals(await ask(), failure("unavailable", "none", detail));
    forwarder.listen((request) => Promise.resolve(request.toReversed()));
    assertEquals(await ask(), { ok: true, bytes: Uint8Array.of(2, 1) });
  });
}
