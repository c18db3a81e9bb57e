//go:build long

package release

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// packaged lists the files of both packages, with their modes and owners.
const packaged = `-rw-r----- root/root /etc/isthmus/controlplane.conf
-rw-r----- root/root /etc/isthmus/dashboard.conf
-rw-r----- root/root /etc/isthmus/gateway.conf
-rw-r----- root/root /etc/isthmus/ingress.conf
-rwxr-xr-x root/root /usr/bin/isthmus
-rwxr-xr-x root/root /usr/bin/isthmus-controlplane
-rwxr-xr-x root/root /usr/bin/isthmus-proxy
-rwxr-xr-x root/root /usr/bin/isthmus-shop
-rw-r--r-- root/root /usr/lib/systemd/system/isthmus-capture@.service
-rw-r--r-- root/root /usr/lib/systemd/system/isthmus-controlplane.service
-rw-r--r-- root/root /usr/lib/systemd/system/isthmus-dashboard.service
-rw-r--r-- root/root /usr/lib/systemd/system/isthmus-gateway.service
-rw-r--r-- root/root /usr/lib/systemd/system/isthmus-ingress.service
-rw-r--r-- root/root /usr/lib/systemd/system/isthmus-sidecar@.service
-rw-r--r-- root/root /usr/lib/sysusers.d/isthmus.conf
-rwxr-xr-x root/root /usr/libexec/isthmus/envoy
-rw-r--r-- root/root /usr/share/doc/isthmus/NOTICE
-rw-r--r-- root/root /usr/share/doc/isthmus/copyright
-rw-r--r-- root/root /usr/share/doc/isthmus/package.md`

// sameLines compares two texts, ignoring the order of their lines.
func sameLines(t *testing.T, what, got, want string) {
	t.Helper()
	sorted := func(text string) []string { return slices.Sorted(strings.SplitSeq(text, "\n")) }
	if diff := cmp.Diff(sorted(want), sorted(got)); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

// checkPackages reads stem.deb and stem.rpm with the distributions' own tools, and compares them with stem.tar.gz.
func checkPackages(t *testing.T, stem, arch string) {
	t.Helper()
	if _, err := exec.LookPath("rpm"); err != nil {
		t.Fatalf("%v; install the Debian package rpm", err)
	}
	dir := t.TempDir()
	// shell runs a script in which $0 is the path without its extension.
	shell := func(script string) string {
		t.Helper()
		return run(t, dir, "bash", "-e", "-o", "pipefail", "-c", script, stem)
	}
	rpm := func(format string) string {
		t.Helper()
		return run(t, dir, "rpm", "--dbpath", dir, "--query", "--package", "--queryformat", format, stem+".rpm")
	}
	const configuration = "/etc/isthmus/controlplane.conf\n/etc/isthmus/dashboard.conf\n/etc/isthmus/gateway.conf\n/etc/isthmus/ingress.conf"
	const needrestart = "/etc/needrestart/conf.d/isthmus.conf"

	sameLines(t, "files of the deb", shell(`dpkg-deb --contents "$0.deb" | awk '!/^drwxr-xr-x root.root/ { print $1, $2, substr($6, 2) }'`),
		packaged+"\n-rw-r--r-- root/root "+needrestart)
	sameLines(t, "conffiles", shell(`dpkg-deb --info "$0.deb" conffiles`), configuration+"\n"+needrestart)
	sameLines(t, "architecture of the deb", shell(`dpkg-deb --field "$0.deb" Architecture`), arch)

	owned := "\ndrwxr-xr-x root/root "
	sameLines(t, "files of the rpm", rpm(`[%{FILEMODES:perms} %{FILEUSERNAME}/%{FILEGROUPNAME} %{FILENAMES}\n]`),
		packaged+owned+"/etc/isthmus"+owned+"/etc/isthmus/sidecars"+owned+"/usr/libexec/isthmus"+owned+"/usr/share/doc/isthmus")
	flags := rpm(`[%{FILENAMES} %{FILEFLAGS:fflags}\n]`)
	for file := range strings.SplitSeq(configuration, "\n") {
		if !strings.Contains(flags, file+" cn\n") {
			t.Errorf("%s is not %%config(noreplace):\n%s", file, flags)
		}
	}
	sameLines(t, "architecture of the rpm", rpm("%{ARCH}"), map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[arch])
	for tag, script := range map[string]string{"POSTIN": "postinst", "PREUN": "prerm", "POSTUN": "postrm"} {
		sameLines(t, "the rpm's "+tag, rpm("%{"+tag+"}"), shell(`dpkg-deb --info "$0.deb" `+script))
	}

	shell(`mkdir archive; tar -xzf "$0.tar.gz" -C archive; dpkg-deb --extract "$0.deb" deb
		diff -r archive/bin deb/usr/bin; diff -r archive/libexec deb/usr/libexec`)
	digests := rpm(`[%{FILEDIGESTS}  deb%{FILENAMES}\n]`) + "\n"
	for line := range strings.Lines(shell(`find deb/usr deb/etc/isthmus -type f -exec sha256sum {} +`) + "\n") {
		if !strings.Contains(digests, line) {
			t.Errorf("the rpm lacks the deb's file %s", line)
		}
	}
}

func TestPackageVersionsSortInCommitOrder(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"isthmus", "isthmus-controlplane", "isthmus-proxy", "isthmus-shop", "envoy"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	previous := "0"
	for _, described := range []string{
		"0a1b2c3d", "0a1b2c3d-dirty", "v1.2.3-rc.1", "v1.2.3-rc.1-2-g0a1b2c3d", "v1.2.3", "v1.2.3-9-gffffffff", "v1.2.3-10-g0a1b2c3d",
		"v1.2.3-10-g0a1b2c3d-dirty", "v1.2.4",
	} {
		run(t, "../..", "env", "VERSION="+described, "hack/release/package.sh", "deb", "amd64", dir, dir+"/envoy", dir+"/isthmus.deb")
		version := run(t, dir, "dpkg-deb", "--field", "isthmus.deb", "Version")
		run(t, dir, "dpkg", "--compare-versions", previous, "lt", version)
		if order := run(t, dir, "rpm", "--eval", `%{lua:print(rpm.vercmp("`+previous+`", "`+version+`"))}`); order != "-1" || strings.Contains(version, "-") {
			t.Errorf("git describe %s gives %s; want a version without a hyphen that rpm sorts after %s", described, version, previous)
		}
		previous = version
	}
}
