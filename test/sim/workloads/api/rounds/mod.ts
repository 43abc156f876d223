// The scenarios that consist of rounds (see `round.ts`).

import type { Environment } from "../environment.ts";
import type { RoundName } from "../options.ts";
import type { Scenario } from "../scenario.ts";
import { checkAccess } from "./access.ts";
import { checkBounds } from "./bounds.ts";
import { checkBursts } from "./bursts.ts";
import { checkCollection } from "./collections.ts";
import { checkCoordination } from "./coordination.ts";
import { checkDenoKv } from "./deno_kv.ts";
import { checkIdempotency } from "./idempotency.ts";
import { checkOfflineCache } from "./offline_cache.ts";
import { checkRevocation } from "./revocation.ts";
import { inRounds } from "./round.ts";
import { checkRoutes } from "./routes.ts";
import { checkSdkOptions } from "./sdk_options.ts";
import { checkStatus } from "./status.ts";
import { checkTransact } from "./transact.ts";
import { checkValues } from "./values.ts";
import { createWatchScenario } from "./watches.ts";

export const ROUND_FACTORIES: Readonly<Record<RoundName, (env: Environment) => Scenario>> = {
  values: (env) => inRounds(env, "values", checkValues),
  collections: (env) => inRounds(env, "collection", checkCollection),
  watches: createWatchScenario,
  "deno-kv": (env) => inRounds(env, "database", checkDenoKv),
  coordination: (env) => inRounds(env, "coordination", checkCoordination),
  status: (env) => inRounds(env, "status", checkStatus),
  access: (env) => inRounds(env, "access", checkAccess),
  transact: (env) => inRounds(env, "transact", checkTransact),
  bounds: (env) => inRounds(env, "bounds", checkBounds),
  bursts: (env) => inRounds(env, "burst", checkBursts),
  idempotency: (env) => inRounds(env, "idempotency", checkIdempotency),
  revocation: (env) => inRounds(env, "revocation", checkRevocation),
  routes: (env) => inRounds(env, "routes", checkRoutes),
  "sdk-options": (env) => inRounds(env, "options", checkSdkOptions),
  "offline-cache": (env) => inRounds(env, "offline", checkOfflineCache),
};
