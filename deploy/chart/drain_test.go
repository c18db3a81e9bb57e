package chart

import (
	"strings"
	"testing"
)

func TestDrainValues(t *testing.T) {
	for _, test := range []struct {
		set          string
		want, absent []string
	}{
		{"image.tag=v1", []string{"--drain=30s", "sleep: {seconds: 10}", "terminationGracePeriodSeconds: 50"}, []string{"--proxy-drain"}},
		{"gateway.terminationDrainDuration=null,gateway.deregistrationDelay=null", []string{"--drain=30s", "terminationGracePeriodSeconds: 50"}, nil},
		{"edge.enabled=false,gateway.terminationDrainDuration=1m30s,gateway.deregistrationDelay=0,controlPlane.deregistrationDelay=0", []string{"--drain=90s", "terminationGracePeriodSeconds: 100"}, []string{"preStop"}},
		{"edge.terminationDrainDuration=2m,edge.deregistrationDelay=25s", []string{"--drain=120s", "sleep: {seconds: 25}", "terminationGracePeriodSeconds: 155"}, nil},
		{"controlPlane.deregistrationDelay=17s", []string{"sleep: {seconds: 17}", "terminationGracePeriodSeconds: 42"}, nil},
		{"injection.terminationDrainDuration=2m", []string{"--proxy-drain=120s"}, nil},
		{"injection.terminationDrainDuration=0s", []string{"--proxy-drain=0s"}, nil},
		{"gateway.terminationDrainDuration=45", []string{`gateway.terminationDrainDuration is "45", expected a duration`}, nil},
		{"injection.terminationDrainDuration=-1s", []string{`injection.terminationDrainDuration is "-1s", expected a duration`}, nil},
	} {
		values := map[string]any{}
		if err := Set(values, test.set); err != nil {
			t.Fatal(err)
		}
		text, err := Render(Options{Version: "v1", Values: values})
		if err != nil {
			text = []byte(err.Error())
		}
		for _, part := range test.want {
			if !strings.Contains(string(text), part) {
				t.Errorf("--set %s: %q is missing (error: %v)", test.set, part, err)
			}
		}
		for _, part := range test.absent {
			if strings.Contains(string(text), part) {
				t.Errorf("--set %s: unexpected %q", test.set, part)
			}
		}
	}
}
