# The checks whose result does not depend on a change alone: new seeds, and data from the network.
# The tests of the tests also run here, and a short trial of macOS and Windows.
name: Scheduled

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    name: ${{ matrix.name }}
    runs-on: ubuntu-latest
    timeout-minutes: 40
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: tests
            run: npx -y deno@2.9.11 task test --full --new-seed
          - name: simulator
            run: |
              first=$((RANDOM * 32768 + RANDOM + 1))
              npx -y deno@2.9.11 task sim --minutes 20 --seeds "$first..$((first + 9999))"
          - name: conformance
            run: npx -y deno@2.9.11 task conformance
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: ${{ matrix.run }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.name }}-logs
          path: |
            out/test/*.log
            out/sim

  system:
    name: ${{ matrix.os }}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 15
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npx -y deno@2.9.11 test -A --no-check --lock=deno.lock test/scripts/e2e/any_system_long_test.ts
      - run: npm pack

  suite:
    name: ${{ matrix.name }}
    runs-on: ubuntu-latest
    # `.ci/run` installs Debian's packages, and some tests make namespaces and loop devices.
    container:
      image: node:26-bookworm
      options: --privileged --init
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: meta
            task: test:meta
          - name: mutants
            task: mutants --stored --no-shrink
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade tests build earlier releases.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v3
      - run: bash .ci/run ${{ matrix.task }}
        env:
          # Try every mutant, not only this version's sample.
          PONTOON_TEST_ROTATE: 0
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.name }}-logs
          path: out/test/*.log
