package images

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
)

// This file is the one list of what the shipped images contain. The Dockerfile copies their file systems from these recipes.

// controlPlane has the control plane, and the CLI for the shared dashboard.
func controlPlane(b build) (Image, error) {
	image, bin, err := productProgram(b, "isthmus-controlplane")
	if err != nil {
		return Image{}, err
	}
	if err := errors.Join(
		image.Files.AddFile("isthmus", filepath.Join(bin, "isthmus"), 0o755),
		image.Files.AddFile(docDir+"isthmus/dashboard.txt", b.repository("dashboard/dist/licenses.txt"), 0o644),
		b.addPublicCAs(image.Files),
	); err != nil {
		return Image{}, err
	}
	return b.ship(image, "Isthmus control plane")
}

// proxy has the agent, and Envoy with glibc, the only library that it loads.
func proxy(b build) (Image, error) {
	files, err := system(b, "libc6")
	if err != nil {
		return Image{}, err
	}
	if err := b.addEnvoy(files); err != nil {
		return Image{}, err
	}
	bin, err := product(b)
	if err != nil {
		return Image{}, err
	}
	if err := errors.Join(
		files.AddFile("usr/bin/isthmus-proxy", filepath.Join(bin, "isthmus-proxy"), 0o755),
		files.declarePackage(filepath.Join(b.archDir(), "packages"), "libc6"),
		b.addPublicCAs(files),
	); err != nil {
		return Image{}, err
	}
	env := append([]string{"ISTHMUS_ENVOY=/usr/bin/envoy"}, searchPath...)
	return b.ship(Image{Entrypoint: []string{"/usr/bin/isthmus-proxy"}, Env: env, Files: files}, "Isthmus proxy")
}

// echo is the sample server of the manual, and a load generator.
func echo(b build) (Image, error) {
	image, err := program(b, "echo")
	if err != nil {
		return Image{}, err
	}
	return b.ship(image, "Isthmus echo server")
}

// shop is the demo's application, for make kind.
func shop(b build) (Image, error) {
	image, _, err := productProgram(b, "isthmus-shop")
	if err != nil {
		return Image{}, err
	}
	return b.ship(image, "Isthmus sample shop")
}

// ship adds the user, the labels and the licence texts. The variables VERSION and COMMIT describe the build.
func (b build) ship(image Image, title string) (Image, error) {
	image.User = "65532:65532" // numeric, so that the kubelet can verify runAsNonRoot
	image.Labels = map[string]string{
		"org.opencontainers.image.title":    title,
		"org.opencontainers.image.version":  cmp.Or(os.Getenv("VERSION"), "dev"),
		"org.opencontainers.image.revision": os.Getenv("COMMIT"),
		"org.opencontainers.image.licenses": "Apache-2.0",
	}
	return image, errors.Join(
		image.Files.addModuleLicences(),
		image.Files.AddFile(docDir+"isthmus/LICENSE", b.repository("LICENSE"), 0o644),
		image.Files.AddFile(docDir+"isthmus/NOTICE", b.repository("NOTICE"), 0o644),
	)
}

func (b build) repository(path string) string { return filepath.Join(b.source, "..", "..", path) }

// product builds the product with its Makefile, and returns the directory of its binaries.
func product(b build) (string, error) {
	target, bin := "binaries", "bin"
	if b.arch != runtime.GOARCH {
		target, bin = "cross-"+b.arch, ".cache/cross/"+b.arch
	}
	if out, err := exec.Command("make", "-C", b.repository("."), target).CombinedOutput(); err != nil {
		return "", fmt.Errorf("make %s: %w: %s", target, err, out)
	}
	return b.repository(bin), nil
}

// productProgram returns an image that runs one of the product's binaries, and the directory of the others.
func productProgram(b build, name string) (image Image, bin string, err error) {
	if bin, err = product(b); err == nil {
		image, err = Program(filepath.Join(bin, name))
	}
	return image, bin, err
}

func (b build) addPublicCAs(files *Tree) error {
	dir := filepath.Join(b.work, "packages")
	if err := files.AddCABundle(dir); err != nil {
		return err
	}
	return errors.Join(files.declarePackage(dir, "ca-certificates"), files.declareDistribution(dir))
}

// addEnvoy adds the Envoy that archives and packages get too.
func (b build) addEnvoy(files *Tree) error {
	if out, err := exec.Command(b.repository("hack/release/envoy.py"), b.arch).CombinedOutput(); err != nil {
		return fmt.Errorf("select Envoy for %s: %w: %s", b.arch, err, out)
	}
	binary := b.repository(".cache/cross/" + b.arch + "/envoy")
	component, err := os.ReadFile(binary + ".json")
	if err != nil {
		return err
	}
	var envoy struct{ Version string }
	if err := json.Unmarshal(component, &envoy); err != nil {
		return fmt.Errorf("read %s.json: %w", binary, err)
	}
	// Syft recognizes Envoy's binary only up to 1.39, so it gets a package record. The SBOM adds its source and CPE.
	record := fmt.Appendf(nil, "Package: envoy\nVersion: %s\nArchitecture: %s\nDescription: Envoy proxy\n", envoy.Version, b.arch)
	sbom := fmt.Appendf(nil, `{"bomFormat": "CycloneDX", "specVersion": "1.6", "components": [%s]}`, component)
	return errors.Join(
		files.AddFile("usr/bin/envoy", binary, 0o755),
		files.AddText(statusDir+"envoy", record, 0o644),
		files.AddText(docDir+"envoy/envoy.cdx.json", sbom, 0o644),
		files.AddLink(docDir+"envoy/LICENSE", "../../common-licenses/Apache-2.0"),
	)
}
