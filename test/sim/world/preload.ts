// Loads everything that a node would load on its first use. Loading takes real time, in which any
// amount of simulated time could pass.

import { preloadSchemaRoutes } from "../../../src/http/app.ts";
import { preloadInterpreter } from "../../../src/redis/lua/scripts.ts";

/** Prepares the process for a simulation. Call it before the real clocks are banned. */
export async function preloadNode(): Promise<void> {
  await Promise.all([
    new Response("warm").text(),
    preloadSchemaRoutes(),
    preloadInterpreter(),
    import("../../../src/http/metrics.ts"),
    import("../../../src/dashboard/html.ts"),
  ]);
}
