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
  # The targets of .ci/run and the manual, in parallel.
  test:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - {name: short, targets: test scenarios-short}
          - {name: integration, targets: test-integration}
          - {name: checks, targets: compat lint-new docs race-short}
          - {name: kubernetes, targets: test-kube-short}
    env:
      RAPID_SEED: 1
    timeout-minutes: 90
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
      - uses: actions/cache@v6
        with:
          path: |
            /go/pkg/mod/cache/download
            ~/.cache/go-build
            ~/.cache/staticcheck
            ~/.cache/isthmus
            .cache/releases
          key: ${{ matrix.name }}-${{ hashFiles('**/go.sum', 'hack/compat/releases') }}
      - run: make ${{ matrix.targets }}
  # Outside a container, so that kind and the Dockerfile run on a real Docker.
  kind:
    timeout-minutes: 60
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version-file: go.mod
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: go install sigs.k8s.io/kind@v0.34.0
      - name: Run the page, which starts, repeats and removes the trial
        shell: bash
        run: |
          script=$(go run ./test/kit/manual/script kubernetes docs/kind.md)
          bash -c "run_pages() { :; }; $script" docs/kind.md
          test -z "$(kind get clusters)"
