package translate_test

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
)

// subnets numbers the parallel tests from 1, by name. Serial tests share subnet 0.
var subnets = struct {
	sync.Mutex
	byTest map[string]int
}{byTest: map[string]int{}}

// parallel is t.Parallel for a top-level test with a lab. Pods listen on fixed ports, so it gives the test its own addresses:
// the test and its helpers must use lab.podIP and lab.http. A test that depends on short timeouts, or makes load, stays serial.
func parallel(t *testing.T) {
	t.Parallel()
	subnets.Lock()
	defer subnets.Unlock()
	if subnets.byTest[t.Name()] == 0 {
		subnets.byTest[t.Name()] = len(subnets.byTest) + 1
	}
}

// podIP returns the loopback address of pod n.
func (l *lab) podIP(n int) string {
	test, _, _ := strings.Cut(l.t.Name(), "/")
	subnets.Lock()
	defer subnets.Unlock()
	return subnetIP(subnets.byTest[test], n)
}

// podIP is lab.podIP in a serial test.
func podIP(n int) string { return subnetIP(0, n) }

// subnetIP includes the process ID, so that several runs can share a machine.
func subnetIP(subnet, n int) string {
	pid := os.Getpid()
	return fmt.Sprintf("127.%d.%d.%d", 10+pid%200, (pid/200+subnet)%250, n)
}
