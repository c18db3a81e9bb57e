name: Release gate, searches and vulnerabilities
on:
  schedule:
    - cron: '17 2 * * 1'
  workflow_dispatch:
permissions:
  contents: read
jobs:
  envoy:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: hack/envoy-latest.sh
  list:
    runs-on: ubuntu-24.04
    outputs:
      stages: ${{ steps.list.outputs.stages }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: make list-stages | jq -Rr '"stages=" + (split(" ") + ["vuln"] | tojson)' >>"$GITHUB_OUTPUT"
  stage:
    name: ${{ matrix.stage }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.list.outputs.stages) }}
    timeout-minutes: 240
    runs-on: ubuntu-24.04
    container:
      image: golang:1-bookworm
      # The tests create namespaces, cgroups and overlay mounts, which cannot lie on the container's own overlay.
      options: --privileged --init --cgroupns=host --volume /tmp --volume /var/tmp --volume /var/lib/isthmus --volume /lib/modules:/lib/modules:ro
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the version and the compatibility tests need the history
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: .ci/install buildah jq mmdebstrap rpm unzip xz-utils
      - if: matrix.stage == 'test-verifiers'
        run: .ci/install default-jdk-headless nodejs openssl
      - if: matrix.stage == 'fuzz'
        uses: actions/cache@v6
        with:
          path: .cache/fuzz
          key: fuzz-${{ github.run_id }}
          restore-keys: fuzz-
      - run: make test-all STAGES="$STAGE"
        env:
          STAGE: ${{ matrix.stage }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.stage }}
          include-hidden-files: true
          path: |
            .cache/test-all
            .cache/scenarios
            .cache/soak
            **/testdata/fuzz
