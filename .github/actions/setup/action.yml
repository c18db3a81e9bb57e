name: Prepare the container for tests
description: Installs the tools of the tests, and allows user namespaces without root.
runs:
  using: composite
  steps:
    - shell: sh
      run: git config --global --add safe.directory '*'
    # The demo's tests give up root, and Ubuntu's kernel then denies them capabilities in a user namespace.
    - shell: sh
      run: |
        restriction=/proc/sys/kernel/apparmor_restrict_unprivileged_userns
        [ ! -e "$restriction" ] || echo 0 >"$restriction"
    - shell: sh
      run: .ci/install bzip2 zstd
    # Without micromamba, Kubernetes and golangci-lint are compiled from source.
    - uses: mamba-org/setup-micromamba@v3
    # Debian's Python and Node.js are too old.
    - shell: sh
      run: |
        micromamba create --yes --prefix /opt/languages --override-channels --channel conda-forge \
          "python=$(cat .python-version)" pip "nodejs=$(cat .node-version)"
        echo /opt/languages/bin >>"$GITHUB_PATH"
