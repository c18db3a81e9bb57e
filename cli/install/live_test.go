package install_test

import (
	"context"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// Object returns an object of p.objects, or else the namespace as it was applied last.
func (p *platform) Object(_ context.Context, _, kind, _, name string) (object map[string]any, _ error) {
	text, found := p.objects[kind+"/"+name]
	if !found && kind == "Namespace" && len(p.applied) > 0 {
		text = strings.Split(p.applied[len(p.applied)-1], "---\n")[1]
	}
	err := yaml.Unmarshal([]byte(text), &object)
	return object, err
}

// installedAs is an installation by the CLI of a version.
func installedAs(t *testing.T, version string, args ...string) *platform {
	t.Helper()
	p := &platform{}
	if _, errs, code := p.in(t, append([]string{"install"}, args...)...); code != 0 {
		t.Fatalf("exit %d: %s", code, errs)
	}
	p.pruned, p.objects = false, map[string]string{"Deployment/isthmus-controlplane": `
metadata: {name: isthmus-controlplane, labels: {app.kubernetes.io/version: "` + version + `"}}`}
	return p
}
