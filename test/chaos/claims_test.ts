// Tests that two runners on one machine cannot use the same port.

import { assert, assertEquals } from "@std/assert";
import { tryClaim } from "../../chaos/base/claims.ts";
import { takePorts } from "../../chaos/systems/ports.ts";

Deno.test(
  "a claim excludes others until its release",
  { ignore: Deno.build.os !== "linux" },
  () => {
    const name = crypto.randomUUID();
    for (let round = 0; round < 2; round++) {
      const claim = tryClaim(name);
      assert(claim !== undefined && tryClaim(name) === undefined);
      claim.close();
    }
    assertEquals(tryClaim(`port-${takePorts(1)[0]}`), undefined);
  },
);
