#!/bin/sh
# Writes controlplane/replica/testdata/RELEASE.tar.gz: both directions of one stream between a release's leader and a
# follower, and the values that the release decodes from them. The keys in it protect nothing else.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
release=$1
package=controlplane/replica
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/checkout" "$work/streams"
git -C "$root" archive "$release" | tar -x -C "$work/checkout"
cd "$work/checkout"
cp -r "$("$root/hack/compat/build.sh" "$release")" bin
ln -s "$root/.tools" .tools

# The link is encrypted, so the release's encoder gets a second output.
sed -i 's/gob.NewEncoder(conn)/gob.NewEncoder(tee[Out](conn))/' $package/replica.go
cat >$package/tee.go <<END
package replica

import ("io"; "net"; "os"; "reflect")

func tee[M any](c net.Conn) io.Writer {
	a, b := c.LocalAddr().String(), c.RemoteAddr().String()
	dir := "$work/streams/" + min(a, b) + max(a, b)
	os.Mkdir(dir, 0o700)
	file, _ := os.Create(dir + "/" + reflect.TypeFor[M]().Name())
	return io.MultiWriter(file, c)
}
END
go build -ldflags "-w -X isthmus.dev/isthmus/internal/version.version=$release" -o bin/ ./cmd/isthmus-controlplane
go test ./test/replicas -tags e2e -count=1 -run '^TestReplicasActAsOneControlPlane$'

longest=$(du -sb "$work"/streams/* | sort -n | tail -n 1 | cut -f2)
cp "$root/$package/compat_test.go" $package/
go test ./$package -run '^TestStreamOfPreviousRelease' -describe "$longest"
mkdir -p "$root/$package/testdata"
rm -f "$root/$package"/testdata/*.tar.gz # replicas work only with those of the previous release
tar -C "$longest" --owner 0 --group 0 --sort name -c . | gzip -9 >"$root/$package/testdata/$release.tar.gz"
