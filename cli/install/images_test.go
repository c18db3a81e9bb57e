package install_test

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/internal/exit"
)

func TestInstallNeedsRegistry(t *testing.T) {
	running := func(image string) map[string]string {
		return map[string]string{"Deployment/isthmus-controlplane": "spec: {template: {spec: {containers: [{image: '" + image + "'}]}}}"}
	}
	for _, c := range []struct {
		line    string
		objects map[string]string
		code    int
	}{
		{"install -y", nil, exit.Usage},
		{"install", running("registry.example.com/controlplane:1"), exit.Usage},
		{"install", running("isthmus.dev/controlplane:1"), 0},
		{"install --set image.registry=isthmus.dev", nil, 0},
		{"install --crds-only", nil, 0},
		{"upgrade -y --reset-values", nil, 0},
	} {
		p := &platform{objects: c.objects}
		_, errs, code := runWithEnv(t, p, nil, strings.Fields(c.line)...)
		refused := code != 0
		if code != c.code || refused != (p.applied == nil) || refused != strings.Contains(errs, "--set image.registry=") {
			t.Errorf("%s with %v: exit %d, %d applied: %s", c.line, c.objects, code, len(p.applied), errs)
		}
	}
}

func TestImageValuesOverrideVariables(t *testing.T) {
	env := map[string]string{"ISTHMUS_REGISTRY": "env.example.com", "ISTHMUS_TAG": "010"}
	out, _, _ := runWithEnv(t, &platform{}, env, "install", "-o", "yaml", "--skip-crds")
	contains(t, out, "env.example.com/controlplane:010")
	out, _, _ = runWithEnv(t, &platform{}, env, "install", "-o", "yaml", "--skip-crds", "--set", "image.registry=flag.example.com")
	contains(t, out, "flag.example.com/controlplane:010")
}
