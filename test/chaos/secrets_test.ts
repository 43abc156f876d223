// Tests that a command without its secrets repeats the run, or fails and names the variable.

import { assert, assertEquals, assertThrows } from "@std/assert";
import {
  hideSecrets,
  hideVariables,
  rememberSecrets,
  SecretHider,
} from "../../chaos/base/secrets.ts";
import { shellQuote } from "../../chaos/options.ts";
import { shellSplit } from "../../chaos/systems/program/shell_split.ts";

const AMBIENT = { HOME: "/srv/me" };
const split = (command, variables) => shellSplit(command, (name) => variables[name]);

Deno.test("a hidden command has the same arguments once its variables are set", () => {
  for (
    const [command, variables] of [
      ["key='hunter 2' ./store", { key: "hunter 2" }],
      ["env A=hunter2 'B=hunter 3' ./store", { A: "hunter2", B: "hunter 3" }],
      ["docker run -e 'A=hunter2' 'image'", { A: "hunter2" }],
      ["sh -c 'A=hunter2 exec ./store {port} $HOME'", { A: "hunter2" }],
      [`sh -c 'cd x;A="hunter 2" B=hunter3 ./store'`, { A: "hunter 2", B: "hunter3" }],
      [`sh -c "A='hunter 2' $HOME/store \\$PWD"`, { A: "hunter 2" }],
      [`sh -c "A=\\"hunter 2\\" ./store"`, { A: "hunter 2" }],
      [`sh -c 'A='\\''hunter 2'\\'' ./store'`, { A: "hunter 2" }],
      [`ssh db "sh -c 'A=hunter2'"`, { A: "hunter2" }],
      ["./store --token hunter2 --password='hunter 3'", { TOKEN: "hunter2", PASSWORD: "hunter 3" }],
      ["./store -secret hunter2 '--secret=hunter3'", { SECRET: "hunter2", SECRET_2: "hunter3" }],
      [`sh -c './a --token "hunter 2" && ./b --token=hunter3'`, {
        TOKEN: "hunter 2",
        TOKEN_2: "hunter3",
      }],
    ]
  ) {
    const hidden = hideVariables(command);
    assert(!hidden.includes("hunter"), hidden);
    assertEquals(split(hidden, { ...AMBIENT, ...variables }), split(command, AMBIENT), hidden);
    assertThrows(() => split(hidden, AMBIENT), Error, `${Object.keys(variables)[0]} is not set`);
    assertEquals(hideVariables(hidden), hidden);
  }
});

Deno.test("placeholders, references and other flags stay as they are", () => {
  for (
    const command of [
      "cmd:PORT={port} A=$B ./store --token {name} --secret=$MINE --token-file x size=9",
      "cmd:./store --password --verbose",
      `cmd:sh -c 'A=$B C="$(cat key)" D=$(cat key) ./store --token "$T" --secret {data}/key'`,
    ]
  ) assertEquals(hideVariables(command), command);
});

Deno.test("the commands of one run get different variables for different values", () => {
  const hider = new SecretHider();
  assertEquals(
    ["cmd:./store --token a", "f: on=1 ./f --token b / on=0 ./f --token a"].map((c) =>
      hider.hide(c)
    ),
    ["cmd:./store --token $TOKEN", "f: on=$on ./f --token $TOKEN_2 / on=$on_2 ./f --token $TOKEN"],
  );
});

Deno.test("a hidden value is not replaced by a variable that the shell has for another use", () => {
  for (const command of ["PATH=/opt/next/bin:$PATH store", "sh -c 'PATH=/opt/next/bin store'"]) {
    assertThrows(() => split(hideVariables(command), Deno.env.toObject()), Error, "is not set");
  }
  const same = `PATH=${shellQuote(Deno.env.get("PATH"))} store`;
  assertEquals(hideVariables(same), "PATH=$PATH store");
});

Deno.test("a value that a command hides is hidden in errors, however they quote it", () => {
  Deno.env.set("CHAOS_TEST_VALUE", "from-the-environment");
  rememberSecrets([
    `cmd:LOG=info REGION=antarctica ./store {port} --token 'tok"en/0123456789' --password=pw12`,
    `f: sh -c './a --secret "$CHAOS_TEST_VALUE" db://me:in-a-url@host' / true`,
  ]);
  Deno.env.delete("CHAOS_TEST_VALUE");
  for (
    const quoted of [
      ...['tok"en/0123456789', 'tok\\"en/0123456789', "tok%22en%2F0123456789", 'tok"en/0123'],
      ...["pw12", "antarctica", "from-the-environment", "in-a-url"],
    ]
  ) assertEquals(hideSecrets(`bad ${quoted}, (${quoted})`), "bad ***, (***)");
  assertEquals(hideSecrets("info: no token for antarctic"), "info: no token for antarctic");
});
