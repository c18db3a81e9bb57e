//go:build linux && integration

package machine_test

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/machine"
)

type host = func() *adminpb.MachineHost

// at returns a host with an address in 192.0.2.0/24 and a MAC address.
func at(ip, mac string) host {
	ip, mac = "192.0.2."+ip, "02:00:00:00:00:"+mac
	return func() *adminpb.MachineHost {
		return &adminpb.MachineHost{Address: ip, Mac: mac, All: []string{ip, mac}}
	}
}

// released is the host of a program of 0.3.0.
func released() *adminpb.MachineHost { return nil }

func enrollOn(t *testing.T, h host, dir, name string, token *adminpb.MachineToken, replace bool) (machine.Enrollment, error) {
	return machine.Enroll(t.Context(), dir, machine.Request{Token: token, Name: name, UID: -1, GID: -1, Replace: replace}.On(h))
}

// serving enrolls a machine, and registers a workload with its name.
func (c *cluster) serving(t *testing.T, h host, dir, name string, token *adminpb.MachineToken) machine.Enrollment {
	t.Helper()
	e, err := enrollOn(t, h, dir, name, token, false)
	must(t, err)
	must(t, register(t, e, &workload{Name: name}))
	return e
}

func (c *cluster) wantAt(t *testing.T, what, name, ip string) {
	t.Helper()
	if entry := c.entry(t, name); !strings.Contains(entry, `"192.0.2.`+ip+`"`) {
		t.Errorf("%s: the entry should be at 192.0.2.%s: %s", what, ip, entry)
	}
}

// check returns the status and message of a check, or "".
func (c *cluster) check(t *testing.T, id string) string {
	t.Helper()
	response, err := c.mesh.Check(t.Context(), &adminpb.CheckRequest{})
	must(t, err)
	for _, check := range response.GetChecks() {
		if check.GetId() == id {
			return check.GetStatus() + " " + check.GetMessage()
		}
	}
	return ""
}

func (c *cluster) listed(t *testing.T, name string) *adminpb.Machine {
	t.Helper()
	response, err := c.ListMachines(t.Context(), &adminpb.ListMachinesRequest{})
	must(t, err)
	if i := slices.IndexFunc(response.GetMachines(), func(m *adminpb.Machine) bool { return m.GetName() == name }); i >= 0 {
		return response.Machines[i]
	}
	return nil
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func wantCopy(t *testing.T, what string, err error) {
	t.Helper()
	if !machine.IsCopy(err) || hint.Of(err) == "" {
		t.Errorf("%s: got %v, want the error of a copy, with a hint", what, err)
	}
}

func TestCopyTakesNothingFromTheOriginal(t *testing.T) {
	t.Parallel()
	c, dir := newCluster(t), t.TempDir()
	original := c.serving(t, at("1", "01"), dir, "vm", c.token(t, web))
	clone := original.On(at("2", "02"))
	attempt := func(when string) {
		t.Helper()
		wantCopy(t, when+": register", register(t, clone, &workload{Name: "vm"}))
		wantCopy(t, when+": register another", register(t, clone, &workload{Name: "other"}))
		wantCopy(t, when+": register with 0.3.0", register(t, original.On(released), &workload{Name: "vm", Address: "192.0.2.2"}))
		wantCopy(t, when+": deregister", clone.Deregister(t.Context(), "", "vm"))
		copied := t.TempDir()
		must(t, os.CopyFS(copied, os.DirFS(dir)))
		_, err := enrollOn(t, at("2", "02"), copied, "vm", c.token(t, web), true)
		wantCopy(t, when+": replace", err)
		must(t, machine.Leave(t.Context(), copied, clone, false))
		c.wantAt(t, when, "vm", "1")
		if got := c.check(t, "machine-copies"); !strings.HasPrefix(got, "warn a copy at 192.0.2.2 of machine vm (192.0.2.1)") {
			t.Errorf("%s: the check is %q", when, got)
		}
	}
	attempt("at first")
	c.stop()
	c.start(t)
	attempt("after a restart of the control plane")
	c.ahead.Store(int64(2 * time.Minute))
	attempt("while the original is down")
	must(t, register(t, original, &workload{Name: "vm"}))
	must(t, register(t, original.On(at("1", "03")), &workload{Name: "vm"})) // a new network card
}

func TestUnprovenMoveWaitsUntilTheWorkloadIsDisconnected(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	rebooted := c.serving(t, at("1", "01"), t.TempDir(), "new", c.token(t, web)).On(at("2", "01"))
	old, err := enrollOn(t, released, t.TempDir(), "old", c.token(t, web), false)
	must(t, err)
	oldAt := func(ip string) error { return register(t, old, &workload{Name: "old", Address: "192.0.2." + ip}) }
	must(t, oldAt("3"))
	for _, when := range []string{"just after a registration", "just after a restart of the control plane"} {
		wantCopy(t, when+": the same MAC address", register(t, rebooted, &workload{Name: "new"}))
		wantCopy(t, when+": deregister", rebooted.Deregister(t.Context(), "", "new"))
		wantCopy(t, when+": 0.3.0", oldAt("4"))
		wantCopy(t, when+": upgraded", register(t, old.On(at("4", "04")), &workload{Name: "old"}))
		c.stop()
		c.start(t)
	}
	await(t, "the machine may move", func() bool {
		c.ahead.Store(min(c.ahead.Load()+int64(time.Second/4), int64(2*time.Minute)))
		return register(t, rebooted, &workload{Name: "new"}) == nil
	})
	c.wantAt(t, "after the wait", "new", "2")
	// The control plane cannot know that this is a copy, until the original returns.
	clone := old.On(at("4", "04"))
	must(t, register(t, clone, &workload{Name: "old"}))
	must(t, oldAt("3"))
	wantCopy(t, "after the original's return", register(t, clone, &workload{Name: "old"}))
	c.wantAt(t, "after the original's return", "old", "3")
}

// follow runs a Registration until the test ends.
func follow(t *testing.T, r *machine.Registration, moved func()) <-chan error {
	ctx, cancel := context.WithCancel(t.Context())
	ended, done := make(chan error, 1), make(chan struct{})
	go func() { ended <- r.Follow(ctx, moved); close(done) }()
	t.Cleanup(func() { cancel(); <-done })
	return ended
}

func TestRunningProxyFollowsItsAddress(t *testing.T) {
	t.Parallel()
	c, state := newCluster(t), t.TempDir()+"/state"
	var current atomic.Pointer[adminpb.MachineHost]
	current.Store(at("1", "01")())
	e := c.serving(t, at("1", "01"), t.TempDir(), "vm", c.token(t, web))
	start := func(h host) (*machine.Registration, error) {
		r, err := machine.NewRegistration(e.On(h), &workload{Name: "vm"}, state, slog.New(slog.DiscardHandler))
		must(t, err)
		_, err = r.Register(t.Context())
		return r, err
	}
	r, err := start(func() *adminpb.MachineHost { return proto.CloneOf(current.Load()) })
	must(t, err)
	var moves atomic.Int32
	ended := follow(t, r, func() { moves.Add(1) })
	current.Store(at("2", "01")())
	await(t, "the entry has the new address", func() bool { return strings.Contains(c.entry(t, "vm"), "192.0.2.2") })
	await(t, "the proxy is told of the move", func() bool { return moves.Load() == 1 })
	if got := c.listed(t, "vm").GetAddress(); got != "192.0.2.2" {
		t.Errorf("the machine is listed at %s", got)
	}
	current.Store(at("3", "03")()) // a copy of the machine's memory too
	wantCopy(t, "a running copy", <-ended)
	c.wantAt(t, "after a running copy", "vm", "2")

	c.stop()
	_, err = start(at("3", "03"))
	wantCopy(t, "a copy without a control plane", err)
	for _, h := range []host{at("2", "03"), at("3", "01")} {
		_, err = start(h)
		wantCode(t, "the original without a control plane", err, "unreachable")
	}
}

func TestRejectedChangeIsReportedUntilItIsAccepted(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	e := c.enrolled(t, "vm", web)
	onPort := func(port uint32) error {
		return register(t, e, &workload{Name: "w", Service: "web", Ports: []*adminpb.WorkloadPort{{Name: "http", Number: port}}})
	}
	must(t, onPort(80))
	wantCode(t, "another port", onPort(8080), "service_conflict")
	status, err := e.Status(t.Context())
	must(t, err)
	for _, got := range []string{c.check(t, "machine-registrations"), status.GetWorkloads()[0].GetRejection()} {
		if !strings.Contains(got, "shop/w on machine vm") || !strings.Contains(got, "not port 8080") {
			t.Errorf("got %q, want the workload and the cause", got)
		}
	}
	must(t, onPort(80))
	if got := c.check(t, "machine-registrations"); got != "" {
		t.Errorf("after the correction: %s", got)
	}
}

func TestReplaceEnrollsAgainUnderTheSameName(t *testing.T) {
	t.Parallel()
	c, dir, h := newCluster(t), t.TempDir(), at("1", "01")
	first := c.serving(t, h, dir, "vm", c.token(t, web))
	_, err := enrollOn(t, h, dir, "vm", c.token(t, web), false)
	wantCode(t, "without --replace", err, "already_exists")
	_, err = enrollOn(t, h, dir, "vm", c.token(t, &adminpb.MachineGrant{Namespace: "other"}), true)
	wantCode(t, "another identity", err, "already_exists")
	token := c.token(t, web)
	var second machine.Enrollment
	for range 2 { // as after an interruption
		second, err = enrollOn(t, h, dir, "vm", token, true)
		must(t, err)
	}
	wantCode(t, "the old secret", register(t, first, &workload{Name: "vm"}), "not_enrolled")
	must(t, second.Deregister(t.Context(), "", "vm"))
	if entry := c.entry(t, "vm"); entry != "" {
		t.Errorf("the new enrollment does not own the entry: %s", entry)
	}
	_, err = c.RevokeMachine(t.Context(), &adminpb.RevokeMachineRequest{Name: "vm"})
	must(t, err)
	third, err := enrollOn(t, at("2", "02"), dir, "vm", c.token(t, web), true)
	must(t, err)
	must(t, register(t, third, &workload{Name: "vm"}))
	c.wantAt(t, "a replacement on another host", "vm", "2")
}
