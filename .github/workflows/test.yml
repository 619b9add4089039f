# Runs the two halves of .ci/run on GitHub Actions, and each extended test once a week.
# It is checked with actionlint, but has not run there.
name: test

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * 6"

permissions:
  contents: read

concurrency:
  group: test-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        tier: [short, rest]
    env:
      PINTLE_REQUIRE_DOWNLOADS: 1
      CCACHE_DIR: /var/cache/ccache
    container:
      image: debian:12
      # The tests make namespaces and run containers. /tmp is a volume because containerd cannot put
      # an overlay on the container's own overlay.
      options: --privileged --init --volume /tmp
    steps:
      - name: Install git, without which the checkout has no history
        run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates ccache
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade test builds the last release
          persist-credentials: false
      - name: Let root use the checkout
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@v5
        with:
          go-version-file: tests/interop/go.mod
          cache-dependency-path: tests/interop/**/go.sum
      - uses: mamba-org/setup-micromamba@v2 # for upstream's programs
        with:
          init-shell: none
      - uses: actions/cache@v4
        with:
          path: /var/cache/ccache
          key: ccache-${{ matrix.tier }}-${{ github.sha }}
          restore-keys: ccache-${{ matrix.tier }}-
      - run: tools/test ${{ matrix.tier }}
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: results-${{ matrix.tier }}
          path: |
            build/results
            build/times.tsv

  extended:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        # tests/runner/test_soak.py compares these names with tools/dev/soak/plan.py.
        name: [
          simulators, mutants, fuzzers, slow, lint, races, histories, model, etcd, upgrades,
          robustness, damage, disks, store-faults, gray-failures, undo, installed, chart,
          cluster-life, kube-faults, lost-writes, endurance, recordings, clients, add-ons, nodes,
          cgroup-v2, upstream, ecosystem, conformance, e2e, e2e-networks, e2e-ipv6, e2e-cgroup-v2,
          nghttp2, debian-12, debian-13, arm64, stock-hosts, arm64-host]
    container:
      image: debian:12
      options: --privileged --init --volume /tmp
    steps:
      - name: Install git, without which the checkout has no history
        run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates curl python3
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build every release
          persist-credentials: false
      - name: Let root use the checkout
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@v5
        with:
          go-version-file: tests/interop/go.mod
          cache-dependency-path: tests/interop/**/go.sum
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: dtolnay/rust-toolchain@stable
        if: matrix.name == 'clients' || matrix.name == 'gray-failures'
      - run: tools/soak extended ${{ matrix.name }}
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: extended-${{ matrix.name }}
          path: build/soak
