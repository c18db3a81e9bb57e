// Package replicaset runs the replicas of one control plane as processes, on an etcd cluster of three members.
// Tests and benchmarks use it to find the leader, and to stop, kill, freeze and restart replicas.
package replicaset

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/internal/netns"
	"isthmus.dev/isthmus/test/kit/etcdtest"
)

// The ports of every replica.
const (
	ReplicaPort    = 15011
	ProxyPort      = 15012
	FederationPort = 15013
)

// Machine is where a replica runs.
type Machine struct {
	IP netip.Addr
	// Network is nil for the test's own network namespace. Another one needs a route to the etcd endpoints.
	Network *netns.Namespace
}

// Config describes a Set.
type Config struct {
	// Bin is the directory of the binaries. The default, ../../bin, suits a package in test/.
	Bin string
	// Etcd is the registry; nil starts a new one.
	Etcd *etcdtest.Cluster
	// Args and Env are added to those of every replica.
	Args, Env []string
}

// Set is the replicas of one control plane. Only the test's goroutine may use it.
type Set struct {
	Config
	Replicas []*Replica

	tb testing.TB
}

// Replica is one isthmus-controlplane process.
type Replica struct {
	*Process
	Machine Machine
	// Dir and Run are its --dir and --run.
	Dir, Run string
}

// Start returns a set of n replicas on the loopback interface, when one leads and all accept proxies.
func Start(tb testing.TB, n int, c Config) *Set {
	tb.Helper()
	s := New(tb, c)
	for range n {
		s.Add(Loopback()).Start()
	}
	s.AwaitServing()
	return s
}

// New returns a set without replicas.
func New(tb testing.TB, c Config) *Set {
	tb.Helper()
	c.Bin = cmp.Or(c.Bin, "../../bin")
	if c.Etcd == nil {
		c.Etcd = etcdtest.StartCluster(tb)
	}
	return &Set{Config: c, tb: tb}
}

// Loopback returns a random address of the loopback interface, on which the replica's ports are free.
func Loopback() Machine {
	return Machine{IP: netip.AddrFrom4([4]byte{127, byte(1 + rand.N(250)), byte(rand.N(256)), byte(2 + rand.N(250))})}
}

// Add adds a replica without starting it.
func (s *Set) Add(m Machine) *Replica {
	s.tb.Helper()
	dir := ShortDir(s.tb)
	r := &Replica{Machine: m, Dir: filepath.Join(dir, "data"), Run: filepath.Join(dir, "run")}
	r.Process = NewProcess(s.tb, Command{
		Name: "replica " + m.IP.String(), Env: s.Env, LogFile: filepath.Join(dir, "log"), Network: m.Network,
		Argv: slices.Concat([]string{
			filepath.Join(s.Bin, "isthmus-controlplane"), "--dir", r.Dir, "--run", r.Run, "--replica-listen", r.Address(ReplicaPort).String(),
			"--listen", r.Address(ProxyPort).String(), "--federation-listen", r.Address(FederationPort).String(),
		}, s.Etcd.Flags(), s.Args),
	})
	s.Replicas = append(s.Replicas, r)
	return r
}

// ShortDir returns a temporary directory whose path is short enough for Unix sockets.
func ShortDir(tb testing.TB) string {
	tb.Helper()
	dir, err := os.MkdirTemp("", "rs")
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// Address returns the address of one of the replica's ports.
func (r *Replica) Address(port uint16) netip.AddrPort { return netip.AddrPortFrom(r.Machine.IP, port) }

// Admin returns the path of the admin socket.
func (r *Replica) Admin() string { return filepath.Join(r.Run, "admin.sock") }

// Leading reports whether the replica acts as the leader and is not frozen.
func (r *Replica) Leading() bool { return r.listens(r.Address(ReplicaPort)) }

// Serving reports whether the replica accepts proxies and is not frozen.
func (r *Replica) Serving() bool { return r.listens(r.Address(ProxyPort)) }

// Leader waits until exactly one replica is leading, and returns it.
func (s *Set) Leader() (leader *Replica) {
	s.tb.Helper()
	Eventually(s.tb, func() error {
		leading := slices.DeleteFunc(slices.Clone(s.Replicas), func(r *Replica) bool { return !r.Leading() })
		if len(leading) != 1 {
			return fmt.Errorf("%d replicas are leading, want 1", len(leading))
		}
		leader = leading[0]
		return nil
	})
	return leader
}

// Followers waits for a leader and returns the other replicas.
func (s *Set) Followers() []*Replica {
	s.tb.Helper()
	leader := s.Leader()
	return slices.DeleteFunc(slices.Clone(s.Replicas), func(r *Replica) bool { return r == leader })
}

// AwaitServing waits until there is a leader and every replica accepts proxies. The test fails if a replica is not running.
func (s *Set) AwaitServing() {
	s.tb.Helper()
	for _, r := range s.Replicas {
		Eventually(s.tb, func() error {
			if !r.Running() {
				s.tb.Fatalf("%s is not running", r.Name)
			}
			if !r.Serving() {
				return fmt.Errorf("%s does not accept proxies", r.Name)
			}
			return nil
		})
	}
	s.Leader()
}

// Addresses returns the ports for proxies as a comma-separated list, the form that --control-plane accepts.
func Addresses(replicas ...*Replica) string {
	var list []string
	for _, r := range replicas {
		list = append(list, r.Address(ProxyPort).String())
	}
	return strings.Join(list, ",")
}

// CLI runs the isthmus command on an admin socket and returns its standard output. Any goroutine may call it.
func CLI(ctx context.Context, bin, admin, stdin string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*WaitLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(bin, "isthmus"), append([]string{"--admin", admin}, args...)...)
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		return out, fmt.Errorf("isthmus %s: %w\n%s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return out, nil
}

// Isthmus runs the isthmus command on the leader, as soon as its admin API responds. The test fails if the command does.
func (s *Set) Isthmus(stdin string, args ...string) []byte {
	s.tb.Helper()
	var admin string
	Eventually(s.tb, func() error {
		admin = s.Leader().Admin()
		_, err := CLI(s.tb.Context(), s.Bin, admin, "", "cluster", "status")
		return err
	})
	out, err := CLI(s.tb.Context(), s.Bin, admin, stdin, args...)
	if err != nil {
		s.tb.Fatal(err)
	}
	return out
}
