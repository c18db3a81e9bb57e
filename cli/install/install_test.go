package install_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/clitest"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/install"
	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/mesh/health"
)

// platform is a cluster of Kubernetes that writes down what is done to it. A real one is in hack/kube/checks.
type platform struct {
	command.Platform // the methods that these tests do not call
	checks           []*adminpb.Check
	applied          []string
	removed          string
	purged           bool
	pruned           bool

	socket     string            // of the control plane
	release    string            // the Helm release
	objects    map[string]string // YAML, by KIND/NAME
	rejections []error
	pending    [][]installation.Pending // one element per poll; the last one repeats
	sidecars   []installation.Pod
	machines   []string
	injection  []health.Check
	tried      []string // the arguments of TryInjection and TryInstall
	dns        installation.DNS
	patched    bool
}

func (p *platform) Prerequisites(context.Context, []byte) ([]*adminpb.Check, error) {
	return p.checks, nil
}

func (p *platform) Install(_ context.Context, documents []byte, each func(object, outcome string)) error {
	p.applied = append(p.applied, string(documents))
	each("Deployment isthmus-system/isthmus-controlplane", "created")
	return nil
}

func (p *platform) InstallCRDs(_ context.Context, documents []byte, each func(object, outcome string)) ([]error, error) {
	p.applied = append(p.applied, string(documents))
	each("CustomResourceDefinition sidecars.networking.istio.io", "kept")
	return p.rejections, nil
}

func (p *platform) Uninstall(_ context.Context, documents []byte, each func(object string)) error {
	p.removed = string(documents)
	each("Deployment isthmus-system/isthmus-controlplane")
	return nil
}

func (p *platform) Purge(context.Context, func(object string)) error { p.purged = true; return nil }

func (p *platform) Prune(context.Context, []byte, func(object string)) error {
	p.pruned = true
	return nil
}

func (p *platform) HelmRelease(context.Context) (string, error) { return p.release, nil }

func (p *platform) Machines(context.Context) ([]string, error) { return p.machines, nil }

func (p *platform) Sidecars(context.Context) ([]installation.Pod, error) { return p.sidecars, nil }

func (p *platform) Workloads(context.Context) []byte { return []byte("---\n") }

func (p *platform) CheckEnvironment(context.Context, []byte) []health.Check { return nil }

func (p *platform) TryInjection(_ context.Context, namespace string, canary bool) []health.Check {
	p.tried = append(p.tried, fmt.Sprintf("namespace=%s canary=%v", namespace, canary))
	return p.injection
}

func (p *platform) TryInstall(_ context.Context, documents []byte) ([]health.Check, error) {
	p.tried = append(p.tried, string(documents))
	return p.injection, nil
}

func (p *platform) Pending(context.Context, []byte) ([]installation.Pending, error) {
	if len(p.pending) == 0 {
		return nil, nil
	}
	now := p.pending[0]
	if len(p.pending) > 1 {
		p.pending = p.pending[1:]
	}
	return now, nil
}

func (p *platform) DialAdmin(ctx context.Context) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "unix", p.socket)
}

func (p *platform) DialMetrics(context.Context) (net.Conn, error) { return nil, net.ErrClosed }

func (p *platform) Write(context.Context, []*adminpb.Write) error { return nil }

// in runs a command line against the platform.
func (p *platform) in(t *testing.T, args ...string) (stdout, stderr string, code int) {
	return run(t, p, args...)
}

func run(t *testing.T, p command.Platform, args ...string) (stdout, stderr string, code int) {
	env := map[string]string{}
	if slices.Contains(args, "install") {
		env["ISTHMUS_REGISTRY"] = "isthmus.dev"
	}
	return runWithEnv(t, p, env, args...)
}

func runWithEnv(t *testing.T, p command.Platform, env map[string]string, args ...string) (stdout, stderr string, code int) {
	open := command.Opener(func(command.Kubernetes) (command.Platform, error) { return p, nil })
	var out, errs strings.Builder
	config := command.Config{In: strings.NewReader(""), Out: &out, Err: &errs, Env: func(name string) string { return env[name] }, Tunnel: open.Tunnel}
	code = command.Run(t.Context(), config, clitest.Root(func(g *command.Globals) []*cobra.Command { return install.Commands(g, open) }), args)
	return out.String(), errs.String(), code
}

func TestInstall(t *testing.T) {
	p := &platform{checks: []*adminpb.Check{{Id: "gateway", Status: "warn", Message: "nobody gives addresses", Hint: "use nodes"}}}
	out, errs, code := p.in(t, "install", "--set", "gateway.replicas=3", "-o", "json")
	var doc struct {
		Objects []struct{ Object, Outcome string }
	}
	if err := json.Unmarshal([]byte(out), &doc); code != 0 || err != nil || len(doc.Objects) != 2 || doc.Objects[0].Outcome != "kept" {
		t.Errorf("exit %d, %v: %s%s", code, err, out, errs)
	}
	if !strings.Contains(errs, "nobody gives addresses") || len(p.applied) != 2 || !strings.Contains(p.applied[1], "replicas: 3") {
		t.Errorf("it says %q and applies %d", errs, len(p.applied))
	}
	const summary = "the control plane is ready; 2 objects: 1 created, 0 configured, 0 unchanged, " +
		"1 not managed by Isthmus and left unchanged (CustomResourceDefinition sidecars.networking.istio.io)\n"
	if out, _, _ := p.in(t, "install"); out != summary {
		t.Errorf("for people: %q", out)
	}

	p = &platform{checks: []*adminpb.Check{{Id: "version", Status: "fail", Message: "too old", Hint: "upgrade"}}}
	if _, errs, code := p.in(t, "install"); code == 0 || !strings.Contains(errs, "too old") || !strings.Contains(errs, "upgrade") || p.applied != nil {
		t.Errorf("into a cluster that is too old: exit %d, %q, %d applied", code, errs, len(p.applied))
	}
	if out, _, code := p.in(t, "check", "--pre"); code == 0 || !strings.HasPrefix(out, "fail version: too old") {
		t.Errorf("check --pre: exit %d, %s", code, out)
	}
	for _, wrong := range []string{"install --cluster east", "install --set a", "install --gateway-type host", "install --gateway west.example.com", "install -f /nonexistent", "install --crds-only --skip-crds", "install --cluster East --federation mesh.example.com"} {
		if _, errs, code := p.in(t, strings.Fields(wrong)...); code != exit.Usage || p.applied != nil {
			t.Errorf("isthmus %s: exit %d, %q; want a mistake, and nothing done", wrong, code, errs)
		}
	}
	out, errs, _ = p.in(t, "install", "-o", "yaml", "--skip-crds", "--gateway-type", "nodeport", "--gateway", "a.example.com:1,192.0.2.1:2")
	if !strings.Contains(out, "type: NodePort") || !strings.Contains(out, "isthmus.dev/addresses: a.example.com:1,192.0.2.1:2") {
		t.Errorf("with flags for the gateways: %s%s", out, errs)
	}
	if out, _, code := p.in(t, "install", "-o", "yaml"); code != 0 || !strings.Contains(out, "kind: MutatingWebhookConfiguration") || p.applied != nil {
		t.Errorf("as YAML: exit %d, %d bytes, %d applied", code, len(out), len(p.applied))
	}
}

func TestUninstall(t *testing.T) {
	p := &platform{}
	if _, errs, code := p.in(t, "uninstall", "--purge"); code == 0 || p.removed != "" {
		t.Errorf("without a terminal to ask at: exit %d, %q, removed %v", code, errs, p.removed)
	}
	if out, _, code := p.in(t, "uninstall"); code != 0 || p.removed == "" || p.purged || out != "1 object deleted\n" {
		t.Errorf("exit %d, %s", code, out)
	}
	if _, _, code := p.in(t, "uninstall", "--purge", "--yes"); code != 0 || !p.purged {
		t.Errorf("exit %d, purged %v", code, p.purged)
	}
}

// contains reports every wanted text that got lacks.
func contains(t *testing.T, got string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in:\n%.2000s", want, got)
		}
	}
}

func TestUninstallNamesPodsWithSidecars(t *testing.T) {
	sidecars := []installation.Pod{
		{Namespace: "shop", Name: "web-5f-a", OwnerKind: "ReplicaSet", Owner: "web-5f", TemplateHash: "5f"},
		{Namespace: "shop", Name: "web-5f-b", OwnerKind: "ReplicaSet", Owner: "web-5f", TemplateHash: "5f"},
		{Namespace: "shop", Name: "client"},
	}
	for _, command := range []string{"uninstall", "uninstall --yes", "uninstall --purge --yes"} {
		p := &platform{sidecars: sidecars}
		out, errs, code := p.in(t, strings.Fields(command)...)
		if code != 0 || p.removed == "" {
			t.Errorf("%s: exit %d, %s", command, code, errs)
		}
		for _, text := range []string{out, errs} {
			contains(t, text, "shop/web-5f-b", "kubectl -n shop rollout restart deployment/web\n", "cannot restart: shop/client")
		}
	}
	out, _, _ := (&platform{sidecars: sidecars}).in(t, "uninstall", "-o", "json")
	contains(t, out, `"commands":["kubectl -n shop rollout restart deployment/web"],"manual":["shop/client"]`)
}

func TestUninstallNamesMachines(t *testing.T) {
	out, errs, _ := (&platform{machines: []string{"db-1", "db-2"}}).in(t, "uninstall", "-o", "json")
	contains(t, out, `"machines":["db-1","db-2"]`)
	contains(t, errs, "2 machines: db-1", "isthmus machine leave")
}

func TestUninstallRendersInstalledValues(t *testing.T) {
	p := &platform{}
	p.in(t, "install", "--set", "gateway.replicas=7")
	p.release = "mesh"
	_, errs, _ := p.in(t, "uninstall")
	contains(t, p.removed, "\n  replicas: 7\n")
	contains(t, errs, "helm uninstall mesh")
}

func TestHelmReleaseIsNotModified(t *testing.T) {
	p := &platform{release: "mesh"}
	for _, command := range []string{"install", "upgrade", "upgrade --reset-values"} {
		if _, errs, code := p.in(t, strings.Fields(command)...); code != exit.Failed || p.applied != nil || !strings.Contains(errs, "helm upgrade mesh") {
			t.Errorf("%s: exit %d, %d applied, %s", command, code, len(p.applied), errs)
		}
	}
	if _, errs, code := p.in(t, "install", "--crds-only"); code != 0 {
		t.Errorf("install --crds-only: exit %d, %s", code, errs)
	}
}

func (*platform) List(context.Context, string, func(string, []byte)) error { return nil }
