# The checks that need nothing but Node. `.ci/run` also runs the long suite.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

# A fixed seed makes the result depend only on the change. scheduled.yml draws new ones.
env:
  PONTOON_TEST_SEED: 1

jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - run: npx -y deno@2.9.6 task ok
      - run: npx -y deno@2.9.6 task types
      - run: npx -y deno@2.9.6 task test
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: test-logs
          path: out/test/*.log
