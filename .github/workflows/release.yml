# SPDX-License-Identifier: Apache-2.0
# docs/internals/RELEASING.md describes the jobs. Their logic is in ./dev.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

concurrency: release-${{ github.ref }}

jobs:
  check:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - run: ./dev release check "$GITHUB_REF_NAME"

  ci:
    needs: check
    uses: ./.github/workflows/debian.yml
    with: {command: .ci/run, timeout-minutes: 60}

  full:
    needs: check
    uses: ./.github/workflows/debian.yml
    with: {command: ./dev test --all --mutants, timeout-minutes: 150}

  archives:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: debian:12
      options: --privileged --init  # the tests mount /proc in their own root directory
    steps:
      - name: Install git, which lists the files of the source archive
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v7
      - run: ./dev dist
      - run: ./dev test dist
      - uses: actions/upload-artifact@v7
        with: {name: archives, path: build/dist/*.tar.gz, if-no-files-found: error}

  package:
    needs: check
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
        debian: [12, 13]
    runs-on: ${{ matrix.runner }}
    container: debian:${{ matrix.debian }}
    steps:
      - uses: actions/checkout@v7
      - run: ./dev release package "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v7
        with:
          name: package-${{ matrix.debian }}-${{ matrix.runner }}
          path: build/dist/*.deb
          if-no-files-found: error

  image:
    needs: check
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v7
      - run: ./dev release image "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v7
        with:
          name: image-${{ matrix.runner }}
          path: build/dist/image-*.tar
          if-no-files-found: error

  publish:
    needs: [ci, full, archives, package, image]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: {path: build/dist, merge-multiple: true}
      - run: ./dev release publish "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
          REGISTRY: ghcr.io
