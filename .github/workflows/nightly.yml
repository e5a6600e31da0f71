# SPDX-License-Identifier: Apache-2.0
name: Nightly

on:
  schedule:
    - cron: "23 2 * * *"  # not on the hour, when GitHub delays or drops the most runs
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    uses: ./.github/workflows/debian.yml
    with: {command: ./dev test --all --mutants, timeout-minutes: 150}

  # The suites have fixed seeds. These runs try new ones, so a release does not depend on them.
  soak:
    strategy:
      fail-fast: false
      matrix:
        command:
          - ./dev soak --minutes 20
          - ./dev soak --minutes 20 --scenario all
          - QUIPU_TEST_SEED=${{ github.run_id }} ./dev test --ci
    uses: ./.github/workflows/debian.yml
    with:
      command: ${{ matrix.command }}
      timeout-minutes: 60
