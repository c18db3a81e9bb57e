package bins

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const (
	// Version is the Kubernetes that is compiled; hack/kube/source/go.mod requires the same.
	Version = "v1.37.2"
	// PackagedVersion is the Kubernetes that is installed from conda-forge.
	PackagedVersion = "v1.34.3"
)

// kubernetes lists the Kubernetes binaries of a lab.
var kubernetes = []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy", "kubectl"}

// Version returns the Kubernetes version that Build provides.
func (b Builder) Version() string {
	if b.Micromamba != "" {
		return PackagedVersion
	}
	return Version
}

// kubernetes puts the Kubernetes binaries into dir.
func (b Builder) kubernetes(ctx context.Context, dir string) error {
	if b.Micromamba != "" {
		return b.installKubernetes(ctx, dir)
	}
	major, minor, _ := strings.Cut(strings.TrimPrefix(Version, "v"), ".")
	minor, _, _ = strings.Cut(minor, ".")
	stamp := "-s -w" // without a stamp nodes report v0.0.0-master
	for _, pkg := range []string{"k8s.io/component-base/version", "k8s.io/client-go/pkg/version"} {
		stamp += fmt.Sprintf(" -X %[1]s.gitVersion=%[2]s -X %[1]s.gitMajor=%[3]s -X %[1]s.gitMinor=%[4]s", pkg, Version, major, minor)
	}
	if err := b.compile(ctx, dir, step{"Kubernetes " + Version, "/kube", stamp, []string{"."}, "source"}); err != nil {
		return err
	}
	for _, name := range kubernetes {
		if err := os.Symlink("kube", filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// installKubernetes installs conda-forge's packages below dir. The links are relative, because dir is renamed and nodes
// mount it elsewhere.
func (b Builder) installKubernetes(ctx context.Context, dir string) error {
	b.Say("installing Kubernetes %s from conda-forge", PackagedVersion)
	args := []string{"create", "--yes", "--quiet", "--root-prefix", filepath.Join(b.Cache, "mamba"), "--prefix", filepath.Join(dir, "conda"), "--channel", "conda-forge"}
	for _, part := range []string{"server", "node", "client"} {
		args = append(args, "kubernetes-"+part+"=="+strings.TrimPrefix(PackagedVersion, "v"))
	}
	if out, err := exec.CommandContext(ctx, b.Micromamba, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("install Kubernetes %s with micromamba (ISTHMUS_KUBE_FROM_SOURCE=1 compiles it instead): %w: %s", PackagedVersion, err, out)
	}
	for _, name := range kubernetes {
		if err := os.Symlink(filepath.Join("conda", "bin", name), filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}
