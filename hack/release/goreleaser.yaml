# GoReleaser configuration. Run it with make release, which sets the variables used here.
version: 2
project_name: isthmus
dist: .cache/release/dist

snapshot:
  version_template: "{{ .Env.VERSION }}"

# GoReleaser can skip a build but not one of its targets, so each target has its own builds.
# Compiler flags come from the Makefile's GOFLAGS, which keeps one build cache for releases and tests.
builds:
  - &cli
    id: isthmus-linux-amd64
    main: ./cmd/isthmus
    binary: bin/isthmus
    ldflags: ["{{ .Env.ISTHMUS_LDFLAGS }}"]
    mod_timestamp: "{{ .Env.SOURCE_DATE_EPOCH }}"
    targets: [linux_amd64]
    skip: '{{ not (contains .Env.TARGETS "linux/amd64") }}'
  - {<<: *cli, id: controlplane-linux-amd64, main: ./cmd/isthmus-controlplane, binary: bin/isthmus-controlplane}
  - {<<: *cli, id: proxy-linux-amd64, main: ./cmd/isthmus-proxy, binary: bin/isthmus-proxy}
  - {<<: *cli, id: shop-linux-amd64, main: ./cmd/isthmus-shop, binary: bin/isthmus-shop}

  - &arm64
    <<: *cli
    id: isthmus-linux-arm64
    targets: [linux_arm64]
    skip: '{{ not (contains .Env.TARGETS "linux/arm64") }}'
  - {<<: *arm64, id: controlplane-linux-arm64, main: ./cmd/isthmus-controlplane, binary: bin/isthmus-controlplane}
  - {<<: *arm64, id: proxy-linux-arm64, main: ./cmd/isthmus-proxy, binary: bin/isthmus-proxy}
  - {<<: *arm64, id: shop-linux-arm64, main: ./cmd/isthmus-shop, binary: bin/isthmus-shop}

  - {<<: *cli, id: isthmus-windows-amd64, targets: [windows_amd64], skip: '{{ not (contains .Env.TARGETS "windows/amd64") }}'}
  - {<<: *cli, id: isthmus-darwin-arm64, targets: [darwin_arm64], skip: '{{ not (contains .Env.TARGETS "darwin/arm64") }}'}
  - {<<: *cli, id: isthmus-darwin-amd64, targets: [darwin_amd64], skip: '{{ not (contains .Env.TARGETS "darwin/amd64") }}'}

# Owners, modes and times are fixed, so that an archive does not depend on who builds it.
archives:
  - id: linux
    ids:
      - isthmus-linux-amd64
      - controlplane-linux-amd64
      - proxy-linux-amd64
      - shop-linux-amd64
      - isthmus-linux-arm64
      - controlplane-linux-arm64
      - proxy-linux-arm64
      - shop-linux-arm64
    name_template: &name "isthmus_{{ .Version }}_{{ .Os }}_{{ .Arch }}"
    builds_info: &program {owner: root, group: root, mode: 0755}
    files:
      - &license
        src: LICENSE
        info: {owner: root, group: root, mode: 0644, mtime: "{{ .Env.COMMIT_DATE }}"}
      - &notice {<<: *license, src: NOTICE}
      - &examples {<<: *license, src: examples}
      - src: ".cache/cross/{{ .Arch }}/envoy"
        dst: libexec/isthmus/envoy
        info: {<<: *program, mtime: "{{ .Env.COMMIT_DATE }}"}
  - id: cli
    ids: [isthmus-windows-amd64, isthmus-darwin-arm64, isthmus-darwin-amd64]
    name_template: *name
    builds_info: *program
    format_overrides: [{goos: windows, formats: [zip]}]
    files: [*license, *notice, *examples]

sboms:
  - artifacts: archive
    documents: ["{{ .ArtifactName }}.cdx.json"]
    cmd: python3
    args: ["{{ .Env.PWD }}/hack/release/sbom.py", "$artifact", "$document"]
    env: ["SYFT={{ .Env.SYFT }}", "VERSION={{ .Version }}"]

# release.sh writes the checksums, after it has built the packages from the archives.
checksum:
  disable: true

changelog:
  disable: true
