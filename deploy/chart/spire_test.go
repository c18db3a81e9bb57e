package chart

import (
	"regexp"
	"strings"
	"testing"
)

const withSPIRE = "spire.enabled=true,federation.name=mesh.example.com,federation.cluster=east"

func renderSet(t *testing.T, set string) (string, error) {
	t.Helper()
	values := map[string]any{}
	if err := Set(values, set); err != nil {
		t.Fatal(err)
	}
	text, err := Render(Options{Values: values})
	return string(text), err
}

func TestSPIRERunsOnlyInPodsThatCanLead(t *testing.T) {
	for set, want := range map[string]int{
		"spire.enabled=false": 0,
		withSPIRE:             1,
		withSPIRE + ",controlPlane.hostNetwork=true":         1,
		withSPIRE + ",federation.joinTokenSecret=join":       1,
		withSPIRE + ",profile=openshift":                     1,
		withSPIRE + ",controlPlane.autoscaling.enabled=true": 1,
	} {
		text, err := renderSet(t, set)
		if err != nil {
			t.Errorf("%s: %v", set, err)
		}
		for _, part := range []string{"--spire-dir=", "- name: spire-init\n", "{name: isthmus-spire}", `trust_domain = "east.mesh.example.com"`} {
			if got := strings.Count(text, part); got != want {
				t.Errorf("%s: %q occurs %d times, want %d", set, part, got, want)
			}
		}
	}
}

func TestSPIREConfigurationChangeReplacesThePods(t *testing.T) {
	checksum := func(set string) string {
		text, err := renderSet(t, set)
		if err != nil {
			t.Fatal(err)
		}
		return regexp.MustCompile(`checksum/spire: \w+`).FindString(text)
	}
	if before, after := checksum(withSPIRE), checksum(withSPIRE+",spire.logLevel=debug"); before == after {
		t.Errorf("the pod template has %q with both log levels", before)
	}
}

func TestSPIRERejectsUnsupportedValues(t *testing.T) {
	for set, want := range map[string]string{
		"spire.enabled=true": "needs federation.name and federation.cluster",
		"spire.enabled=true,federation.joinTokenSecret=join":                      "needs federation.name and federation.cluster",
		withSPIRE + ",spire.image=":                                               "needs spire.image",
		withSPIRE + ",podSecurityContext.runAsUser=null":                          "needs podSecurityContext.runAsUser",
		withSPIRE + ",controlPlane.webhook.port=15019":                            "a port that SPIRE uses",
		withSPIRE + ",controlPlane.autoscaling.enabled=true,spire.resources=null": "set spire.resources.requests.cpu",
		withSPIRE + ",spire.logLevel=verbose":                                     "spire.logLevel",
	} {
		if _, err := renderSet(t, set); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got the error %v, want %q", set, err, want)
		}
	}
}
