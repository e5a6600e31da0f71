# SPDX-License-Identifier: Apache-2.0
# The environment of the test suites. The other workflows call this one with a command.
name: Debian

on:
  workflow_call:
    inputs:
      command: {type: string, required: true}
      timeout-minutes: {type: number, required: true}

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.timeout-minutes }}
    container:
      image: gcc:16  # Debian with the compiler that the build requires
      options: --privileged --init  # the tests create network namespaces and mount file systems
    env:
      CI: "true"  # a test fails if a dependency is missing
    steps:
      - name: Install git, without which the checkout has no history
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git
          git config --system --add safe.directory "$GITHUB_WORKSPACE"  # it belongs to the runner's user
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0  # the tests build earlier releases
          persist-credentials: false
      - run: ${{ inputs.command }}
