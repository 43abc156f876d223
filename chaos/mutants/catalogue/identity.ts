// Bugs that cost a node its cluster, its membership or its cluster map.

import { killedBy, type Mutant } from "../types.ts";

const scenario = killedBy("test/sim/scenarios/cluster/identity_long_test.ts");

export const IDENTITY_MUTANTS: readonly Mutant[] = [
  {
    name: "founder-discards-its-join-flag",
    breaks: "no-second-cluster",
    recipe: killedBy("test/e2e/membership_long_test.ts")("founder"),
    file: "src/main.ts",
    target: "      join: seeds,",
    replacement: "      join: isInitial ? [] : seeds,",
  },
  {
    name: "wiped-founder-starts-a-second-cluster",
    breaks: "no-second-cluster",
    recipe: scenario("sole"),
    file: "src/node/cluster/bootstrap.ts",
    target: "[...identities, ...seeds]",
    replacement: "[...identities, ...seeds.slice(0, 0)]",
  },
  {
    name: "founder-asks-its-seeds-only-once",
    breaks: "no-second-cluster",
    recipe: scenario("sole"),
    file: "src/node/cluster/bootstrap.ts",
    target: "const SEARCH_MS = 2000;",
    replacement: "const SEARCH_MS = 0;",
  },
  {
    name: "founder-disregards-a-rejecting-seed",
    breaks: "no-second-cluster",
    recipe: scenario("handshake"),
    file: "src/node/cluster/bootstrap.ts",
    target: "          isSearching = true;\n",
    replacement: "",
  },
  {
    name: "wiped-founders-start-a-second-cluster-together",
    breaks: "no-second-cluster",
    recipe: scenario("together"),
    file: "src/node/cluster/founding.ts",
    target: 'return this.#isInitial && this.stage !== "founding";',
    replacement: 'return this.#isInitial && this.stage === "joining";',
  },
  {
    name: "taken-address-expels-a-late-member",
    breaks: "addresses-expel-nobody",
    recipe: scenario("late"),
    file: "src/node/cluster/displacement.ts",
    target: '{ kind: "updateMember", nodeId, details: rest } as const',
    replacement: '{ kind: "leaveMember", nodeId, details: rest } as const',
  },
  {
    name: "moved-member-keeps-its-old-address",
    breaks: "a member that takes a dead member's address is listed there",
    recipe: scenario("moved"),
    file: "src/node/cluster/displacement.ts",
    target: "for (const member of holders) {",
    replacement: "for (const member of deps.topology.member(claimant) ? [] : holders) {",
  },
  {
    name: "running-member-keeps-its-placeholder-address",
    breaks: "a running member is listed at its own addresses",
    recipe: scenario("free"),
    file: "src/node/cluster/address_discovery.ts",
    target: "hasReleasedAddress(member)) await announce(deps, seeds);",
    replacement: "hasReleasedAddress(member)) return;",
  },
  {
    name: "restart-forgets-the-applied-map",
    breaks: "map-survives-restart",
    recipe: scenario("applied"),
    file: "src/replica/replica.ts",
    target: "hardState !== null && this.group === META_PARTITION;",
    replacement: "hardState !== null && this.group < META_PARTITION;",
  },
  {
    name: "restart-forgets-the-fetched-map",
    breaks: "map-survives-restart",
    recipe: scenario("fetched"),
    file: "src/node/cluster/membership.ts",
    target: "if (storedMap !== undefined) this.#deps.topology.offer(storedMap);",
    replacement: "void storedMap;",
  },
  {
    name: "recover-demands-replaced-members",
    breaks: "kv recover needs only the names of the members that were lost with data",
    recipe: killedBy("test/cli/survivors_test.ts")("absent"),
    file: "src/cli/backup/recover.ts",
    target: "if (replicas !== 0) {",
    replacement: "if (replicas !== -1) {",
  },
  {
    name: "recover-reads-another-cluster",
    breaks: "kv recover saves only the data of the cluster that it was given",
    recipe: killedBy("test/cli/survivors_test.ts")("stranger"),
    file: "src/cli/backup/recover.ts",
    target: "view.clusterId === first.view.clusterId",
    replacement: "view.clusterId.length === first.view.clusterId.length",
  },
];
