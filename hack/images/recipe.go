package images

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// build is the input of a recipe.
type build struct {
	source string // directory of this module's source
	work   string // directory for intermediate binaries and downloads
	arch   string // as GOARCH
}

// archDir is the part of work for files that depend on the architecture.
func (b build) archDir() string {
	if b.arch == runtime.GOARCH {
		return b.work
	}
	return filepath.Join(b.work, b.arch)
}

// Recipes are the images that this package knows how to make, by name.
var recipes = map[string]func(build) (Image, error){
	"pause": func(b build) (Image, error) { return program(b, "pause") },
	// Not for people: the admission webhook and the probe of the checks in hack/kube.
	"webhook": func(b build) (Image, error) { return program(b, "webhook") },
	"probe":   func(b build) (Image, error) { return program(b, "probe") },
	"tools":   tools,
	"apps":    apps,
	// The images that users run.
	"controlplane": controlPlane,
	"proxy":        proxy,
	"echo":         echo,
	"shop":         shop,
}

// Recipes lists the names that Make takes.
func Recipes() []string {
	var names []string
	for name := range recipes {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// Make prepares the image called name; its Name is isthmus.local/NAME:1 and may be changed.
func Make(name, source, work string) (Image, error) {
	return MakeFor(runtime.GOARCH, name, source, work)
}

// MakeFor is Make for an architecture, amd64 or arm64.
func MakeFor(arch, name, source, work string) (Image, error) {
	if arch != "amd64" && arch != "arm64" {
		return Image{}, fmt.Errorf("unknown architecture %q, expected amd64 or arm64", arch)
	}
	recipe, ok := recipes[name]
	if !ok {
		return Image{}, fmt.Errorf("no recipe for an image %q, there are %s", name, strings.Join(Recipes(), ", "))
	}
	b := build{source: source, work: work, arch: arch}
	if err := os.MkdirAll(b.archDir(), 0o755); err != nil {
		return Image{}, err
	}
	image, err := recipe(b)
	if err != nil {
		return Image{}, fmt.Errorf("make image %s: %w", name, err)
	}
	image.Name, image.Arch = "isthmus.local/"+name+":1", arch
	return image, nil
}

// GoFlags of every build: without paths of the machine, and without the notes for debuggers, which cost the compiler a fifth of its time.
var GoFlags = []string{"-trimpath", "-buildvcs=false", "-gcflags=all=-dwarf=false"}

// program builds the Go program in the module's folder name and makes an image of nothing else.
func program(b build, name string) (Image, error) {
	binary := filepath.Join(b.archDir(), name)
	command := exec.Command("go", slices.Concat([]string{"build"}, GoFlags, []string{"-ldflags", "-s -w", "-o", binary, "./" + name})...)
	command.Dir = b.source
	command.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=", "GOWORK=off", "GOOS=linux", "GOARCH="+b.arch)
	if out, err := command.CombinedOutput(); err != nil {
		return Image{}, fmt.Errorf("build %s: %w: %s", name, err, out)
	}
	return Program(binary)
}

// Program is an image of one static program and an empty /tmp.
func Program(binary string) (Image, error) {
	files := NewTree()
	at := "/" + filepath.Base(binary)
	if err := files.AddFile(at, binary, 0o755); err != nil {
		return Image{}, err
	}
	if err := files.AddDir("tmp", os.ModeSticky|0o777); err != nil {
		return Image{}, err
	}
	return Image{Entrypoint: []string{at}, Files: files}, nil
}

// packages of the tools image: the programs, then the libraries that they load.
var packages = []string{
	"base-files", "dash", "coreutils", "socat", "netcat-openbsd", "bind9-dnsutils", "curl", "mawk", "grep", "sed", "iproute2",
	"procps", "ca-certificates",
	"libc6", "libgcc-s1", "libpcre2-8-0", "libselinux1", "libacl1", "libattr1", "libgmp10", "libssl3", "libreadline8",
	"libtinfo6", "libwrap0", "libnsl2", "libtirpc3", "libbsd0", "libmd0", "bind9-libs", "libuv1", "libnghttp2-14", "libxml2",
	"libicu72", "liblzma5", "zlib1g", "libstdc++6", "libjson-c5", "libmaxminddb0", "liblmdb0", "libkrb5-3", "libgssapi-krb5-2",
	"libk5crypto3", "libcom-err2", "libkrb5support0", "libkeyutils1", "libfstrm0", "libprotobuf-c1", "libcap2", "libedit2",
	"libidn2-0", "libunistring2", "libcurl4", "libldap-2.5-0", "libsasl2-2", "librtmp1", "libssh2-1", "libpsl5", "libbrotli1",
	"libzstd1", "libgnutls30", "libhogweed6", "libnettle8", "libp11-kit0", "libtasn1-6", "libffi8", "libmnl0", "libbpf1",
	"libelf1", "libxtables12", "libdb5.3", "libcap2-bin", "libproc2-0", "libsystemd0", "libgcrypt20", "libgpg-error0", "liblz4-1",
	"libncursesw6", "libcrypt1", "nftables", "libnftables1", "libnftnl11", "libjansson4", "libjemalloc2",
}

// tools is a small system for looking around from inside a cluster.
func tools(b build) (Image, error) { return shell(b, packages) }

// shell is an image of Debian packages whose command is a shell.
func shell(b build, packages []string) (Image, error) {
	files, err := system(b, packages...)
	if err != nil {
		return Image{}, err
	}
	for name, target := range map[string]string{"usr/bin/sh": "dash", "usr/bin/awk": "mawk", "usr/bin/nc": "nc.openbsd"} {
		if err := files.AddLink(name, target); err != nil {
			return Image{}, err
		}
	}
	return Image{Cmd: []string{"/bin/sh"}, Env: searchPath, Files: files}, nil
}

// searchPath is the environment of an image with a system.
var searchPath = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}

// system is a file system laid out as Debian's, with the given packages, root and nobody.
func system(b build, packages ...string) (*Tree, error) {
	files := NewTree()
	for _, dir := range []string{"bin", "sbin", "lib", "lib64"} {
		if err := files.AddDir("usr/"+dir, 0o755); err != nil {
			return nil, err
		}
		if err := files.AddLink(dir, "usr/"+dir); err != nil {
			return nil, err
		}
	}
	if err := files.addPackages(filepath.Join(b.archDir(), "packages"), b.arch, packages); err != nil {
		return nil, err
	}
	for name, text := range map[string]string{"etc/passwd": "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/sh\n",
		"etc/group": "root:x:0:\nnogroup:x:65534:\n", "etc/nsswitch.conf": "hosts: files dns\n"} {
		if err := files.AddText(name, []byte(text), 0o644); err != nil {
			return nil, err
		}
	}
	for _, dir := range []string{"tmp", "var/tmp"} {
		if err := files.AddDir(dir, os.ModeSticky|0o777); err != nil {
			return nil, err
		}
	}
	return files, nil
}
