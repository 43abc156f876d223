// Tests which pages and hosts get in, for `--cors-origin` and `--allow-host` as people type them.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { AccessControl, NO_POLICY } from "../../../src/http/access/mod.ts";
import { readFlags } from "../../../src/main.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { createLog, createRequest, digest } from "../unit_fixtures.ts";

function start(flag, value) {
  const { security } = readFlags(["--name=n1", "--data=unused", `${flag}=${value}`]);
  const access = new AccessControl({
    ...{ clock: new VirtualClock(), log: createLog(), digest, onRefused: () => {} },
    policy: { ...NO_POLICY, ...security },
  });
  const handle = access.guard({ path: "/a", role: "read" }, () => new Response(null));
  const admits = async (name) =>
    flag === "--allow-host"
      ? handle({ url: `http://${name}/a` }).status === 200
      : (await handle(createRequest("GET", "/a", { origin: name }))).headers
        .has("access-control-allow-origin");
  return { admits, warnings: security.warnings };
}

/** Checks rows of a value, the names that get in, names that must not, and part of the warning. */
async function assertAdmits(flag, strangers, rows) {
  for (const [value, allowed, others = [], warning] of rows) {
    const { admits, warnings } = start(flag, value);
    for (const name of allowed) assert(await admits(name), `${value} rejects ${name}`);
    for (const name of [...strangers, ...others].filter((name) => !allowed.includes(name))) {
      assert(!await admits(name), `${value} admits ${name}`);
    }
    assertEquals(warnings.length, warning === undefined ? 0 : 1, `${value}: ${warnings}`);
    if (warning !== undefined) assertStringIncludes(warnings[0], warning);
  }
}

const APP = "https://app.test";
const OTHER = "https://other.test";
const ORIGINS = [
  "null",
  "*",
  "",
  APP,
  OTHER,
  "http://app.test",
  `${APP}:8443`,
  `${APP}.other.test`,
];
const HOSTS = ["*", "", "db.test", "other.test", "a.db.test", "db.test.other.test"];

Deno.test("an origin takes effect as people type it", () =>
  assertAdmits("--cors-origin", ORIGINS, [
    [APP, [APP]],
    [`${APP}/`, [APP]],
    [" HTTPS://App.Test ", [APP]],
    [`${APP}:443`, [APP]],
    [`${APP}/@ada/cart?next=${OTHER}#top`, [APP]],
    ["http://localhost:3000/", ["http://localhost:3000"], ["http://localhost"]],
    ["http://[0:0::1]:3000", ["http://[::1]:3000"]],
    ["https://Bücher.test", ["https://xn--bcher-kva.test"]],
    [`${APP}/, ${OTHER},`, [APP, OTHER]],
    [`${APP}/cart,${OTHER}/cart`, [APP, OTHER]],
  ]));

Deno.test("the origin of an app or extension matches, and never becomes null", () =>
  assertAdmits("--cors-origin", ORIGINS, [
    ["capacitor://localhost", ["capacitor://localhost"], ["ionic://localhost"]],
    ["Capacitor://Localhost/", ["capacitor://localhost"]],
    [`chrome-extension://abc/popup.html,${APP}`, ["chrome-extension://abc", APP]],
    ["safari-web-extension://AB-12", ["safari-web-extension://AB-12"]],
    ["app://.", ["app://."]],
    ["file://", ["file://"]],
    ["null", ["null"]],
  ]));

Deno.test("an origin that can never match warns with the remedy, and admits no page", () =>
  assertAdmits("--cors-origin", ORIGINS, [
    ["*", [], [], "name each origin"],
    ["https://*.test", [], ["https://.test"], "name each origin"],
    [`*,${APP}`, [APP], [], "name each origin"],
    ["", [], [], "empty"],
    ["app.test", [], [], "pass a scheme"],
    ["localhost:3000", [], ["http://localhost:3000"], "pass a scheme"],
    ...["NULL", "null/", "about:blank", `blob:${APP}`, `${APP}”`, "https://＊.test", "capacitor://"]
      .map((value) => [value, [], [], "pass a scheme"]),
    ...[" null", "null,"].map((value) => [value, [], [], "a flag of its own"]),
    [`${APP},null`, [APP], [], "every sandboxed page"],
    ["wss://app.test", [], [], "the page's origin"],
    ["file:///srv/index.html", [], ["file://"], "serve the page"],
    ["http://3000", [], ["http://0.0.11.184"], "pass a scheme"],
    ["https://app\\.test", [], ["https://app"], "pass a scheme"],
    ...[" ", "/ ", "/\n", ";", "/;"].map((gap) => [APP + gap + OTHER, [], [], "with commas"]),
    [`${APP}@other.test`, [], [], "remove the user name"],
    [`${APP},x:y@other.test`, [], [], "remove the user name"],
    [`${APP}/?next=a,${OTHER}`, [APP], [], "a flag of its own"],
  ]));

Deno.test("a host takes effect as people type it", () =>
  assertAdmits("--allow-host", HOSTS, [
    ["DB.test/", ["db.test", "db.test:7001"]],
    ["HTTPS://db.test/dashboard?a=b", ["db.test", "db.test:443"]],
    ["http://db.test:7001/", ["db.test:7001"], ["db.test:7002"]],
    ["http://db.test:80", ["db.test", "db.test:80"], ["db.test:7001"]],
    ["db.test, other.test:7001,", ["db.test", "other.test:7001"]],
    ["fd00:0::1", ["[fd00::1]:7001", "[fd00:0::1]"], ["[fd00::]:1"]],
    ["[fd00::1]:7001", ["[fd00::1]:7001"], ["[fd00::1]:7002"]],
    ["bücher.test", ["xn--bcher-kva.test"]],
    ["my_db.", ["my_db."]],
    ["_", ["_"]],
  ]));

Deno.test("a host that can never match warns with the remedy, and admits no other", () =>
  assertAdmits("--allow-host", HOSTS, [
    ["*", [], [], "name each host"],
    // nginx's `$server_name` is the pattern itself.
    ["*.db.test", ["*.db.test"], [], "name each host"],
    ...["＊", "“db.test”", "db.test，other.test"].map((value) => [value, [], [], "pass a host"]),
    ["https://db.test/ other.test", [], [], "with commas"],
    [".db.test", [], [], "name each host"],
    [",", [], [], "empty"],
    ["https://", [], [":80"], "pass a host"],
    ["7001", [], ["0.0.27.89"], "pass a host"],
    ["10.0.0.0/8", [], ["10.0.0.0"], "pass a host"],
    ["db.test:70010", [], [], "pass a host"],
    ["https://db.test/a,other.test", ["db.test"], [], "a flag of its own"],
  ]));

Deno.test("a warning does not repeat a password", () => {
  for (const value of ["https://ada:se,cret@db.test", "https://other.test/,ada:secret@db.test"]) {
    const { warnings } = start("--allow-host", value);
    assert(warnings.length === 1 && !/se,|cret/.test(warnings[0]), warnings[0]);
  }
});
