// Bugs that depend on where Pontoon is installed, and benchmark checks that cannot fail.

import { killedBy, type Mutant } from "../types.ts";

const soak = "deno test -A --no-check test/scripts/soak_verdict_test.ts";

export const INSTALLATION_MUTANTS: readonly Mutant[] = [
  {
    name: "older-patch-of-deno-is-accepted",
    breaks: "JSON.parse works on every Deno that the version check accepts",
    recipe: "deno test -A --no-check test/base/deno_version_test.ts",
    file: "src/base/version.ts",
    target: 'other.split(".")',
    replacement: 'other.split(".", 2)',
  },
  {
    name: "hang-up-is-logged-as-a-certificate-error",
    breaks: "a certificate error in the log is one",
    recipe: killedBy("test/platform/tls_material_long_test.ts")("hang-up"),
    file: "src/platform/deno/tls_network.ts",
    target: 'error.code === "ECONNRESET" || ',
    replacement: "",
  },
  {
    name: "unreadable-aws-profile-stops-s3",
    breaks: "S3 commands need no file that holds nothing for them",
    recipe: killedBy("test/cli/backup/credentials_long_test.ts")("suffice"),
    file: "src/cli/repository/aws_profile.ts",
    target: "} catch {",
    replacement:
      "} catch (error) {\n    if (!(error instanceof Deno.errors.NotFound)) throw error;",
  },
  {
    name: "growth-passes-a-rejected-request",
    breaks: "bench growth fails a request that only a larger cluster rejects",
    recipe: "deno test -A --no-check test/scripts/growth_verdict_test.ts",
    file: "scripts/bench/growth/complexity.ts",
    target: 'return "rejected at a larger size";',
    replacement: "return undefined;",
  },
  {
    name: "soak-judges-one-share-of-the-cpu-time",
    breaks: "the soak run fails if an operation becomes dearer",
    recipe: soak,
    file: "scripts/bench/soak/verdict.ts",
    target: "sumMicrosPerArrival, samples)",
    replacement: "sumMicrosPerArrival, own)",
  },
  {
    name: "soak-lets-a-leak-consume-the-cache",
    breaks: "the soak run fails if memory leaks",
    recipe: soak,
    file: "scripts/bench/soak/verdict.ts",
    target: "(residentBytes - dataBytes)",
    replacement: "(residentBytes - 0 * dataBytes)",
  },
];
