name: Scheduled tests

on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}

jobs:
  test:
    runs-on: ubuntu-latest
    # A hosted job may take at most six hours, so the shards share the work.
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]
    container:
      # The tests need Debian packages, network namespaces and mounts.
      image: node:26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          # Compatibility tests build the released versions from the history.
          fetch-depth: 0
      - uses: ./.github/actions/toolchains
      - run: .ci/run --install-only
      - run: apt-get install -y -qq --no-install-recommends buildah qemu-user-static
      - run: npm run test:release -- --scheduled ${{ matrix.shard }}/${{ strategy.job-total }}
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: shard-${{ matrix.shard }}-attempt-${{ github.run_attempt }}
          path: .meridian/release
          include-hidden-files: true
