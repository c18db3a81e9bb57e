# The .deb and the .rpm, for nFPM. hack/release/package.sh sets the variables; paths are relative to the repository.
# Every mode is explicit, so that a package does not depend on the umask of the clone.
name: isthmus
arch: ${PACKAGE_ARCH}
version: ${PACKAGE_VERSION}
version_schema: none
section: net
maintainer: The Isthmus authors
license: Apache-2.0
description: |-
  Multi-cluster service mesh
  The CLI, the control plane, the proxy agent and Envoy, with systemd units
  for a control plane, gateways and sidecars. Installing starts nothing.
recommends: [ca-certificates]

overrides:
  deb:
    depends: [libc6 (>= 2.31), systemd (>= 248)]
  rpm:
    depends: [glibc >= 2.31, systemd >= 248]
deb:
  compression: gzip
rpm:
  buildhost: isthmus.dev

scripts:
  postinstall: deploy/package/scripts/postinstall.sh
  preremove: deploy/package/scripts/preremove.sh
  postremove: deploy/package/scripts/postremove.sh

contents:
  - {src: "${PACKAGE_BIN}/isthmus", dst: /usr/bin/isthmus, expand: true, file_info: {mode: 0755}}
  - {src: "${PACKAGE_BIN}/isthmus-controlplane", dst: /usr/bin/isthmus-controlplane, expand: true, file_info: {mode: 0755}}
  - {src: "${PACKAGE_BIN}/isthmus-proxy", dst: /usr/bin/isthmus-proxy, expand: true, file_info: {mode: 0755}}
  - {src: "${PACKAGE_BIN}/isthmus-shop", dst: /usr/bin/isthmus-shop, expand: true, file_info: {mode: 0755}}
  - {dst: /usr/libexec/isthmus, type: dir, file_info: {mode: 0755}}
  - {src: "${PACKAGE_ENVOY}", dst: /usr/libexec/isthmus/envoy, expand: true, file_info: {mode: 0755}}

  - {src: deploy/package/systemd/*.service, dst: /usr/lib/systemd/system/, file_info: {mode: 0644}}
  - {src: deploy/package/sysusers.conf, dst: /usr/lib/sysusers.d/isthmus.conf, file_info: {mode: 0644}}

  # These files may hold secrets, and only systemd reads them.
  - {dst: /etc/isthmus, type: dir, file_info: {mode: 0755}}
  - {src: deploy/package/etc/controlplane.conf, dst: /etc/isthmus/controlplane.conf, type: config|noreplace, file_info: {mode: 0640}}
  - {src: deploy/package/etc/gateway.conf, dst: /etc/isthmus/gateway.conf, type: config|noreplace, file_info: {mode: 0640}}
  - {src: deploy/package/etc/ingress.conf, dst: /etc/isthmus/ingress.conf, type: config|noreplace, file_info: {mode: 0640}}
  - {src: deploy/package/etc/dashboard.conf, dst: /etc/isthmus/dashboard.conf, type: config|noreplace, file_info: {mode: 0640}}
  - {dst: /etc/isthmus/sidecars, type: dir, file_info: {mode: 0755}}
  - {src: deploy/package/etc/needrestart.conf, dst: /etc/needrestart/conf.d/isthmus.conf, type: config, packager: deb, file_info: {mode: 0644}}

  - {dst: /usr/share/doc/isthmus, type: dir, file_info: {mode: 0755}}
  - {src: docs/reference/package.md, dst: /usr/share/doc/isthmus/package.md, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/doc/isthmus/copyright, file_info: {mode: 0644}}
  - {src: NOTICE, dst: /usr/share/doc/isthmus/NOTICE, file_info: {mode: 0644}}
