#!/bin/sh
# Prints the path of a release tool, goreleaser, govulncheck, nfpm or syft, and installs its pinned version into .tools if needed.
# With micromamba it comes from conda-forge, and without it from PATH. If they lack it, it is compiled, which is slow.
# govulncheck and nFPM are small, and always compiled.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
prebuilt=true
case ${1-} in
goreleaser) version=2.20.6 package=github.com/goreleaser/goreleaser/v2 ;;
govulncheck) prebuilt=false version=1.11.0 package=golang.org/x/vuln/cmd/govulncheck ;;
nfpm) prebuilt=false version=2.49.1 package=github.com/goreleaser/nfpm/v2/cmd/nfpm ;;
syft) version=1.58.0 package=github.com/anchore/syft/cmd/syft ;;
*) echo "release: error: unknown tool \"${1-}\"" >&2 && exit 64 ;;
esac
home=$root/.tools/$1-$version

compile() {
	echo "release: compiling $1 $version" >&2
	# Syft writes its version into the SBOM.
	GOBIN=$home/bin go install -ldflags "-X main.version=$version" "$package@v$version" >&2
}

if [ ! -x "$home/bin/$1" ]; then
	if $prebuilt && command -v micromamba >/dev/null; then
		echo "release: fetching $1 $version from conda-forge" >&2
		micromamba create --quiet --yes --root-prefix "$root/.tools/mamba" --prefix "$home" --override-channels --channel conda-forge "$1=$version" >&2 ||
			compile "$1"
	elif $prebuilt && command -v "$1"; then
		echo "release: warning: using $1 from PATH; checksums are reproducible only with version $version" >&2
		exit 0
	else
		compile "$1"
	fi
fi
echo "$home/bin/$1"
