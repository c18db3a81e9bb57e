package e2e

import (
	"os"
	"regexp"
	"syscall"
	"testing"
	"time"
)

// returningPodGetsItsShare lets east connect to a pod's slot while north's gateway still leads it to a stand-in.
func returningPodGetsItsShare(t *testing.T, d *demo) {
	listed := func(counts string) {
		t.Helper()
		eventually(t, time.Minute, func() string {
			if list := d.isthmus(t, "east", "service", "list", "-n", "shop"); !regexp.MustCompile("ratings.*" + counts).MatchString(list) {
				return list
			}
			return ""
		})
	}
	servedBy := func(pods int) {
		t.Helper()
		eventually(t, time.Minute, func() string {
			if got := d.call(t, "east", "ratings"+domain, "--count", "40"); got.ByCluster["north"] != 40 || len(got.ByInstance) != pods {
				return got.String()
			}
			return ""
		})
	}
	decode(t, "demo status", d.isthmus(t, "east", "demo", "status", "-o", "json"), &d.doc) // the gateway may have restarted
	agent, err := os.FindProcess(d.nodePID(t, "north"))
	if err != nil {
		t.Fatal(err)
	}
	signalAgent := func(s syscall.Signal) {
		if err := agent.Signal(s); err != nil {
			t.Fatal(err)
		}
	}
	defer signalAgent(syscall.SIGCONT)
	defer listed("east 2/2")
	for _, app := range []string{"east/ratings-1/app", "east/ratings-2/app"} {
		d.fault(t, "kill", app)
		defer d.fault(t, "restore", app)
	}
	for range 2 { // the second report needs the confirmation of the first
		d.fault(t, "kill", "north/ratings-2/app")
		listed("north 1/2")
		servedBy(1)
		signalAgent(syscall.SIGSTOP)
		d.fault(t, "restore", "north/ratings-2/app")
		listed("north 2/2")
		servedBy(1)
		signalAgent(syscall.SIGCONT)
		servedBy(2)
	}
}
