package chart

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestConcurrencyIsPassedOnlyIfSet(t *testing.T) {
	argument := regexp.MustCompile(`concurrency(=|":)\d*`)
	for set, want := range map[string]string{
		"image.tag=v1":        "",
		"proxy.concurrency=1": `concurrency":1 concurrency=1`,
		"proxy.concurrency=0": `concurrency":0 concurrency=0`,
		"edge.concurrency=1,ingress.concurrency=3,egress.concurrency=5": "concurrency=1 concurrency=3 concurrency=5",
	} {
		text, err := Rendered(nil, []string{"ingress.enabled=true,egress.enabled=true", set})
		if err != nil {
			t.Fatal(err)
		}
		found := argument.FindAllString(strings.ReplaceAll(string(text), `\"`, `"`), -1)
		if slices.Sort(found); strings.Join(found, " ") != want {
			t.Errorf("--set %s: got %q, want %q", set, found, want)
		}
	}
}
