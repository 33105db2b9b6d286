name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # The tests need Debian 12 and root. They mount file systems and boot hosts, whose overlays need real disks.
    container:
      image: python:3.15-bookworm
      options: --privileged --init --shm-size 8g --volume /tmp --volume /var/tmp
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # some tests build earlier releases
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: .ci/run
