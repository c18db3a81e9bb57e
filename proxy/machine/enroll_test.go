//go:build linux && integration

package machine_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/machine"
)

var web = &adminpb.MachineGrant{Namespace: "shop", ServiceAccount: "web"}

func TestEnrollment(t *testing.T) {
	c := newCluster(t)
	for name, test := range map[string]func(*testing.T, *cluster){
		"rejects bad tokens": rejectsBadTokens, "wrong clock leaves the token unused": wrongClock, "token enrolls one of many": oneOfMany,
		"resumes after a kill": resumesAfterKill, "keeps to its identity": keepsToItsIdentity, "group fixes the labels": groupFixesLabels,
		"adopts a user's entry": adoptsEntry, "revocation": revocation, "several identities": severalIdentities,
	} {
		t.Run(name, func(t *testing.T) { test(t, c) })
	}
	t.Run("survives a restart", func(t *testing.T) {
		e, unused := c.enrolled(t, "before", web), c.token(t, web)
		c.stop()
		_, err := e.Describe(t.Context())
		wantCode(t, "without a control plane", err, "unreachable")
		c.start(t)
		_, err = e.Describe(t.Context())
		must(t, err)
		_, err = enroll(t, t.TempDir(), "after", unused)
		must(t, err)
	})
}

// fails enrolls a machine, expects an error, and checks that nothing is left.
func fails(t *testing.T, what, name string, token *adminpb.MachineToken, code string) {
	t.Helper()
	dir := t.TempDir()
	_, err := enroll(t, dir, name, token)
	wantCode(t, what, err, code)
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("%s: left %v", what, left)
	}
}

func rejectsBadTokens(t *testing.T, c *cluster) {
	token := c.token(t, web)
	changed := func(change func(*adminpb.MachineToken)) *adminpb.MachineToken {
		other := proto.CloneOf(token)
		change(other)
		return other
	}
	fails(t, "a wrong secret", "a", changed(func(t *adminpb.MachineToken) { t.Secret[0]++ }), "token_unknown")
	fails(t, "another control plane", "a", changed(func(t *adminpb.MachineToken) { t.ServerKey[0]++ }), "unreachable")
	c.ahead.Store(int64(90 * time.Second))
	fails(t, "an expired token", "a", token, "token_expired")
	c.ahead.Store(0)
	_, err := enroll(t, t.TempDir(), "first", token)
	must(t, err)
	fails(t, "a used token", "second", token, "token_used")
	fails(t, "a used token with the same name", "first", token, "token_used")

	token = c.token(t, web)
	fails(t, "a name in use", "first", token, "already_exists")
	_, err = c.RevokeMachineToken(t.Context(), &adminpb.RevokeMachineTokenRequest{Id: token.GetId()})
	must(t, err)
	fails(t, "a revoked token", "a", token, "token_revoked")

	_, err = c.CreateMachineToken(t.Context(), &adminpb.CreateMachineTokenRequest{Grant: &adminpb.MachineGrant{Role: "gateway"}, TtlSeconds: 60})
	wantCode(t, "a gateway without --federation-listen", err, "not_listening")
}

func wrongClock(t *testing.T, c *cluster) {
	token, running := c.token(t, web), c.enrolled(t, "running", web)
	for _, skew := range []time.Duration{time.Hour, -time.Hour} {
		c.ahead.Store(int64(skew))
		fails(t, "a skew of "+skew.String(), "clock", token, adminrpc.CodeClockSkew)
		_, err := running.Register(t.Context(), &adminpb.RegisterWorkloadRequest{Name: "clock-1"})
		wantCode(t, "a registration with a skew of "+skew.String(), err, adminrpc.CodeClockSkew)
	}
	c.ahead.Store(0)
	_, err := enroll(t, t.TempDir(), "clock", token)
	must(t, err)
}

func oneOfMany(t *testing.T, c *cluster) {
	token := c.token(t, web)
	var enrolled atomic.Int32
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			if _, err := enroll(t, t.TempDir(), "racer-"+strconv.Itoa(i), token); err == nil {
				enrolled.Add(1)
			}
		})
	}
	if all.Wait(); enrolled.Load() != 1 {
		t.Errorf("%d machines enrolled with one token", enrolled.Load())
	}
}

// resumesAfterKill recreates the state after the control plane has accepted an enrollment and before the machine has noted that.
func resumesAfterKill(t *testing.T, c *cluster) {
	dir, token := t.TempDir(), c.token(t, web)
	for _, again := range []*adminpb.MachineToken{token, token, c.token(t, web)} {
		e, err := enroll(t, dir, "killed", again)
		must(t, err)
		_, err = e.Describe(t.Context())
		must(t, err)
		must(t, os.Rename(filepath.Join(dir, "killed.json"), filepath.Join(dir, "killed.pending")))
		_, err = machine.Find(dir, machine.Filter{})
		wantCode(t, "an unfinished enrollment", err, machine.CodeNoEnrollment)
	}
}

func keepsToItsIdentity(t *testing.T, c *cluster) {
	// The control plane ignores what the token and the stored enrollment claim.
	token := c.token(t, web)
	token.Grant = &adminpb.MachineGrant{Role: "gateway", Namespace: mesh.SystemNamespace, ServiceAccount: "gateway"}
	e, err := enroll(t, t.TempDir(), "modest", token)
	must(t, err)
	for _, request := range []*adminpb.RegisterWorkloadRequest{{Kind: "gateway"}, {Kind: "ingress"}, {Namespace: "bank"}, {ServiceAccount: "admin"}} {
		request.Name = "modest-1"
		_, err := e.Register(t.Context(), request)
		wantCode(t, request.String(), err, "not_allowed")
	}
	other := c.enrolled(t, "other", web)
	_, err = other.Register(t.Context(), &adminpb.RegisterWorkloadRequest{Name: "other-1", Service: "web", Ports: []*adminpb.WorkloadPort{{Name: "http", Number: 80}}})
	must(t, err)
	_, err = machine.Local(c.config.Run).Register(t.Context(), &adminpb.RegisterWorkloadRequest{Namespace: "shop", Name: "local-1", ServiceAccount: "web", Address: "192.0.2.7"})
	must(t, err)
	for _, name := range []string{"other-1", "local-1"} {
		before := c.entry(t, name)
		_, err = e.Register(t.Context(), &adminpb.RegisterWorkloadRequest{Name: name, Address: "192.0.2.7"})
		wantCode(t, "registering "+name, err, "already_exists")
		must(t, e.Deregister(t.Context(), "shop", name))
		if after := c.entry(t, name); after != before || after == "" {
			t.Errorf("%s changed from %s to %s", name, before, after)
		}
	}
	_, err = other.Register(t.Context(), &adminpb.RegisterWorkloadRequest{Name: "other-1", Address: "192.0.2.8"})
	wantCode(t, "another address than the enrolled one", err, "not_allowed")
	wantIn(t, c.entry(t, "other-1"), "192.0.2.7", `"serviceAccount":"web"`)
}

func wantIn(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("got %s, want it to contain %s", text, part)
		}
	}
}

func groupFixesLabels(t *testing.T, c *cluster) {
	grant := &adminpb.MachineGrant{Namespace: "shop", Group: "db"}
	_, err := c.CreateMachineToken(t.Context(), &adminpb.CreateMachineTokenRequest{Grant: grant, TtlSeconds: 60})
	wantCode(t, "a token for a missing group", err, "not_found")
	c.apply(t, `{apiVersion: networking.istio.io/v1, kind: WorkloadGroup, metadata: {name: db},
  spec: {metadata: {labels: {app: db}}, template: {serviceAccount: postgres, ports: {tcp-sql: 5432}, locality: eu/eu-b}}}`)
	e := c.enrolled(t, "db", grant)
	if d, err := e.Describe(t.Context()); err != nil || d.Ports["tcp-sql"] != 5432 {
		t.Errorf("got description %+v, %v; want the group's port", d, err)
	}
	for _, request := range []*adminpb.RegisterWorkloadRequest{{Name: "db-1", Service: "web"}, {Name: "db-1", Labels: map[string]string{"tier": "gold"}}} {
		_, err := e.Register(t.Context(), request)
		wantCode(t, request.String(), err, "not_allowed")
	}
	_, err = e.Register(t.Context(), &adminpb.RegisterWorkloadRequest{Name: "db-1"})
	must(t, err)
	wantIn(t, c.entry(t, "db-1"), `"app":"db"`, `"serviceAccount":"postgres"`, `"tcp-sql":5432`, "/eu-b")
}

func adoptsEntry(t *testing.T, c *cluster) {
	c.apply(t, `{apiVersion: networking.istio.io/v1, kind: WorkloadEntry, metadata: {name: vm-1}, spec: {address: 192.0.2.7, serviceAccount: web, labels: {by: user}}}`)
	e := c.enrolled(t, "vm", web)
	c.apply(t, `{apiVersion: networking.istio.io/v1, kind: WorkloadEntry, metadata: {name: vm-2}, spec: {address: 192.0.2.9, serviceAccount: web}}`)
	_, err := e.Register(t.Context(), &adminpb.RegisterWorkloadRequest{Name: "vm-2"})
	wantCode(t, "another address", err, "already_exists")
	for range 2 {
		_, err = e.Register(t.Context(), &adminpb.RegisterWorkloadRequest{Name: "vm-1"})
		must(t, err)
		wantIn(t, c.entry(t, "vm-1"), `"by":"user"`, `"isthmus.dev/machine":"vm"`)
	}
	must(t, e.Deregister(t.Context(), "shop", "vm-1"))
	if got := c.entry(t, "vm-1"); !strings.Contains(got, `"by":"user"`) || strings.Contains(got, "isthmus.dev") {
		t.Errorf("after deregistration: got %q, want the user's entry", got)
	}
}

func revocation(t *testing.T, c *cluster) {
	dir := t.TempDir()
	e, err := enroll(t, dir, "stolen", c.token(t, web))
	must(t, err)
	_, err = e.Register(t.Context(), &adminpb.RegisterWorkloadRequest{Name: "stolen-1"})
	must(t, err)
	revoked, err := c.RevokeMachine(t.Context(), &adminpb.RevokeMachineRequest{Name: "stolen"})
	must(t, err)
	if entry := c.entry(t, "stolen-1"); entry != "" || len(revoked.GetWorkloads()) != 1 {
		t.Errorf("got %v and entry %q, want the workload removed", revoked, entry)
	}
	replacement := c.enrolled(t, "stolen", web)
	_, err = e.Register(t.Context(), &adminpb.RegisterWorkloadRequest{Name: "stolen-1"})
	wantCode(t, "a revoked machine whose name is in use again", err, adminrpc.CodeNotEnrolled)
	must(t, machine.Leave(t.Context(), dir, e, false))
	_, err = machine.Find(dir, machine.Filter{})
	wantCode(t, "after leaving", err, machine.CodeNoEnrollment)
	_, err = replacement.Describe(t.Context())
	must(t, err)
}

func severalIdentities(t *testing.T, c *cluster) {
	dir := t.TempDir()
	for name, grant := range map[string]*adminpb.MachineGrant{"host-web": web, "host-job": {Namespace: "batch"}, "host-ingress": {Role: "ingress"}} {
		_, err := enroll(t, dir, name, c.token(t, grant))
		must(t, err)
	}
	_, err := enroll(t, dir, "host-again", c.token(t, web))
	wantCode(t, "the same identity twice", err, "already_exists")
	_, err = machine.Find(dir, machine.Filter{Role: mesh.Sidecar})
	wantCode(t, "an ambiguous filter", err, "usage")
	if e, err := machine.Find(dir, machine.Filter{Role: mesh.Sidecar, Namespace: "batch"}); err != nil || e.Name != "host-job" || e.ServiceAccount != "default" {
		t.Errorf("got %s as %s, %v; want host-job as default", e.Name, e.ServiceAccount, err)
	}
	if info, err := os.Stat(filepath.Join(dir, "host-web.json")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the enrollment's file: got %v, %v; want mode 0600", info, err)
	}
}
