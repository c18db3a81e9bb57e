package install_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/cmd/isthmus/internal/client"
	"isthmus.dev/isthmus/cmd/isthmus/internal/clitest"
	"isthmus.dev/isthmus/cmd/isthmus/internal/install"
	"isthmus.dev/isthmus/internal/cli"
	"isthmus.dev/isthmus/internal/exit"
)

// platform is a cluster of Kubernetes that writes down what is done to it. A real one is in hack/kube/checks.
type platform struct {
	client.Platform // the methods that these tests do not call
	checks          []*admin.Check
	applied         []string
	removed         bool
	purged          bool
}

func (p *platform) Prerequisites(context.Context, []byte) ([]*admin.Check, error) {
	return p.checks, nil
}

func (p *platform) Apply(_ context.Context, documents []byte, each func(object, outcome string)) error {
	p.applied = append(p.applied, string(documents))
	each("Deployment isthmus-system/isthmus-controlplane", "created")
	return nil
}

func (p *platform) Define(_ context.Context, documents []byte, each func(object, outcome string)) error {
	p.applied = append(p.applied, string(documents))
	each("CustomResourceDefinition sidecars.networking.istio.io", "kept")
	return nil
}

func (p *platform) Remove(_ context.Context, _ []byte, each func(object string)) error {
	p.removed = true
	each("Deployment isthmus-system/isthmus-controlplane")
	return nil
}

func (p *platform) Purge(context.Context, func(object string)) error { p.purged = true; return nil }

func (p *platform) AwaitControlPlane(context.Context, func(string)) error { return nil }

// in runs a command line against the platform.
func (p *platform) in(t *testing.T, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	open := func(cli.Kubernetes) (client.Platform, error) { return p, nil }
	return clitest.Run(t, func(g *cli.Globals) []*cobra.Command { return install.Commands(g, open) }, args...)
}

func TestInstall(t *testing.T) {
	p := &platform{checks: []*admin.Check{{Id: "gateway", Status: "warn", Message: "nobody gives addresses", Hint: "use nodes"}}}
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
	if out, _, _ := p.in(t, "install"); out != "the control plane is ready; 2 objects: 1 created, 0 configured, 0 unchanged, 1 not managed by Isthmus and left unchanged\n" {
		t.Errorf("for people: %q", out)
	}

	p = &platform{checks: []*admin.Check{{Id: "version", Status: "fail", Message: "too old", Hint: "upgrade"}}}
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
	if _, errs, code := p.in(t, "uninstall", "--purge"); code == 0 || p.removed {
		t.Errorf("without a terminal to ask at: exit %d, %q, removed %v", code, errs, p.removed)
	}
	if out, _, code := p.in(t, "uninstall"); code != 0 || !p.removed || p.purged || out != "1 object deleted\n" {
		t.Errorf("exit %d, %s", code, out)
	}
	if _, _, code := p.in(t, "uninstall", "--purge", "--yes"); code != 0 || !p.purged {
		t.Errorf("exit %d, purged %v", code, p.purged)
	}
}
