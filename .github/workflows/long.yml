name: Long tests
on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  long:
    runs-on: ubuntu-24.04
    # A job may take six hours, so each round resumes the one before it. Only the last one decides.
    strategy:
      max-parallel: 1
      matrix:
        round: [1, 2, 3, 4]
    continue-on-error: ${{ matrix.round != 4 }}
    container:
      image: python:3.15-bookworm
      options: --privileged --init --shm-size 8g --volume /tmp --volume /var/tmp
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # some tests build earlier releases
          persist-credentials: false
      - uses: ./.github/actions/tools
      - uses: actions/cache/restore@v5
        with:
          path: ~/.cache/curvine-tests/results
          key: long-${{ github.run_id }}-${{ matrix.round }}
          restore-keys: long-
      - run: timeout 330m make check-long
      - uses: actions/cache/save@v5
        if: always()
        with:
          path: ~/.cache/curvine-tests/results
          key: long-${{ github.run_id }}-${{ matrix.round }}
      - if: always()
        run: make -s long-status | sed 's/^/    /' >> "$GITHUB_STEP_SUMMARY"
