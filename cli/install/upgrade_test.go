package install_test

import (
	"context"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// ConfigMap returns the ConfigMap of that name which was applied last.
func (p *platform) ConfigMap(_ context.Context, namespace, name string) (data map[string]string, _ error) {
	for document := range strings.SplitSeq(strings.Join(p.applied, "\n---\n"), "\n---\n") {
		var object struct {
			Kind     string
			Metadata struct{ Namespace, Name string }
			Data     map[string]string
		}
		if strings.Contains(document, "kind: ConfigMap") && yaml.Unmarshal([]byte(document), &object) == nil &&
			object.Metadata.Namespace == namespace && object.Metadata.Name == name {
			data = object.Data
		}
	}
	return data, nil
}

func TestUpgradeKeepsInstalledValues(t *testing.T) {
	p := &platform{}
	if _, errs, code := p.in(t, "upgrade"); code == 0 || !strings.Contains(errs, "--reset-values") || p.applied != nil {
		t.Fatalf("without stored values: exit %d, %q, %d applied", code, errs, len(p.applied))
	}
	for _, c := range []struct {
		command    string
		has, lacks []string
		warns      bool
	}{
		{"install --set image.registry=example.com/a,image.tag=1,gateway.replicas=7 --gateway-type nodeport", []string{"example.com/a/proxy:1"}, nil, false},
		{"upgrade", []string{"example.com/a/proxy:1", "replicas: 7", "type: NodePort"}, nil, true},
		{"upgrade --set image.tag=20270101", []string{"example.com/a/proxy:20270101", "replicas: 7", "type: NodePort"}, nil, false},
		{"upgrade --set gateway.replicas=8", []string{"example.com/a/proxy:20270101", "replicas: 8"}, []string{"replicas: 7"}, true},
		{"upgrade --reset-values", []string{"type: LoadBalancer"}, []string{"example.com/a", "replicas: 8"}, false},
		{"upgrade --set gateway.replicas=9", []string{"replicas: 9"}, []string{"example.com/a"}, false},
	} {
		_, errs, code := p.in(t, strings.Fields(c.command)...)
		if code != 0 || strings.Contains(errs, "image.tag stays") != c.warns {
			t.Fatalf("isthmus %s: exit %d, %q; want a note on the tag: %v", c.command, code, errs, c.warns)
		}
		applied := p.applied[len(p.applied)-1]
		for _, text := range c.has {
			if !strings.Contains(applied, text) {
				t.Errorf("isthmus %s: the manifests lack %q", c.command, text)
			}
		}
		for _, text := range c.lacks {
			if strings.Contains(applied, text) {
				t.Errorf("isthmus %s: the manifests still have %q", c.command, text)
			}
		}
	}
}
