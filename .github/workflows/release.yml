name: Release
on:
  push:
    tags: ['v[0-9]*']
permissions:
  contents: write
jobs:
  release:
    timeout-minutes: 240
    env:
      REGISTRY: ${{ vars.REGISTRY }}
      ISTHMUS_ENVOY_RELEASES: https://github.com/envoyproxy/envoy/releases/download
    runs-on: ubuntu-24.04
    container:
      image: golang:1-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the version and the compatibility tests need the history
          persist-credentials: false
      - run: git config --global --add safe.directory '*'
      - name: Require a registry
        run: ': "${REGISTRY:?set this repository variable, as hack/release/README.md describes}"'
      - run: .ci/install bzip2 gh jq xz-utils
      - uses: mamba-org/setup-micromamba@v3
      # Debian's Python is too old.
      - run: |
          micromamba create --yes --prefix /opt/languages --override-channels --channel conda-forge "python=$(cat .python-version)"
          echo /opt/languages/bin >>"$GITHUB_PATH"
      # TestRegistry/release in hack/kube/checks runs the steps that have a name.
      - name: Build the archives, packages and chart
        run: make release REGISTRY="$REGISTRY"
      - name: Push the images and the chart
        env:
          LOGIN: ${{ secrets.REGISTRY_USERNAME }}:${{ secrets.REGISTRY_PASSWORD }}
        run: |
          DOCKER_CONFIG=$(mktemp -d)
          export DOCKER_CONFIG
          jq -n --arg host "${REGISTRY%%/*}" '{auths: {($host): {auth: (env.LOGIN | @base64)}}}' >"$DOCKER_CONFIG/config.json"
          make push push-chart REGISTRY="$REGISTRY" TAG="$GITHUB_REF_NAME"
      - name: Draft the release, with the archives, packages and chart
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release create "$GITHUB_REF_NAME" dist/* --draft \
            --notes "Install with the CLI, or with the chart oci://$REGISTRY/charts/isthmus. Read CHANGELOG.md before you upgrade."
