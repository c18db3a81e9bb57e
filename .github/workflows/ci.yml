name: CI
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  test:
    timeout-minutes: 90
    runs-on: ubuntu-24.04
    container:
      image: golang:1.26-bookworm
      # The tests create namespaces, cgroups and overlay mounts, which cannot lie on the container's own overlay.
      options: --privileged --init --cgroupns=host --volume /tmp --volume /var/tmp --volume /var/lib/isthmus --volume /lib/modules:/lib/modules:ro
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the version and the compatibility tests need the history
          persist-credentials: false
      - run: git config --global --add safe.directory '*'
      - run: .ci/run
