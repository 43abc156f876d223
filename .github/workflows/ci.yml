# The checks of `.ci/run`: one job for those that need only Node, and the long suite in shards.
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
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npx -y deno@2.9.11 task ok
      - run: npx -y deno@2.9.11 task types
      - run: npx -y deno@2.9.11 task test --full
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: test-logs
          path: out/test/*.log

  long:
    runs-on: ubuntu-latest
    # `.ci/run` installs Debian's packages, and some tests make namespaces and loop devices.
    container:
      image: node:26-bookworm
      options: --privileged --init
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3]
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade tests build earlier releases.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v3
      - run: bash .ci/run test:long --shard ${{ matrix.shard }}/${{ strategy.job-total }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: long-${{ matrix.shard }}-logs
          path: out/test/*.log
