package crds

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/config"
)

// TestKinds: every kind that is read has a definition, under the name and in the versions that it is asked for.
func TestKinds(t *testing.T) {
	type version struct {
		Name   string
		Served bool
	}
	type definition struct {
		Spec struct {
			Group    string
			Names    struct{ Kind, Plural string }
			Versions []version
		}
	}
	defined := map[string]definition{}
	for decoder := yaml.NewDecoder(bytes.NewReader(All())); ; {
		var d definition
		if err := decoder.Decode(&d); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		defined[d.Spec.Group+"/"+d.Spec.Names.Kind] = d
	}
	for _, k := range config.Kinds() {
		if k.Group == "" {
			continue
		}
		d, ok := defined[k.Group+"/"+k.Written()]
		if !ok || d.Spec.Names.Plural != k.Resource() {
			t.Errorf("%s is defined as %q, and asked for as %q", k.Name, d.Spec.Names.Plural, k.Resource())
		}
		for _, name := range k.Versions {
			// Older releases of the Gateway API serve the alpha versions, which this one only defines.
			if served := !k.IsGatewayAPI() || !strings.Contains(name, "alpha"); !slices.Contains(d.Spec.Versions, version{name, served}) {
				t.Errorf("%s has no version %s", k.Name, name)
			}
		}
	}
}
