package etcdtest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"isthmus.dev/isthmus/test/kit/testport"
)

// Members is the size of a Cluster.
const Members = 3

// Cluster is an etcd cluster whose members run in the test's process. Its methods may be called concurrently.
type Cluster struct {
	Endpoints     []string // https://IP:PORT on the loopback interface, by member
	Cert, Key, CA string   // PEM files of a client that it accepts

	t       testing.TB
	configs [Members]func() *embed.Config

	mu         sync.Mutex           // guards below
	running    [Members]*embed.Etcd // nil while stopped
	disconnect [Members]func()      // stops the relay of a running member
}

// StartCluster runs a cluster until the test ends. The options apply to every member's client port.
func StartCluster(t testing.TB, options ...grpc.ServerOption) *Cluster {
	t.Helper()
	// Not 127.0.0.1, so that another network namespace can have a route to it.
	ip := net.IPv4(127, byte(1+rand.N(250)), byte(rand.N(256)), byte(2+rand.N(250)))
	c, dir := &Cluster{t: t}, t.TempDir()
	c.Cert, c.Key, c.CA = pki(t, dir, ip)
	addresses := reservePorts(t, ip, 3*Members)
	var initial []string
	for i := range Members {
		name := fmt.Sprint("member-", i)
		client, peer := []url.URL{{Scheme: "https", Host: addresses[3*i]}}, []url.URL{{Scheme: "http", Host: addresses[3*i+1]}}
		c.Endpoints, initial = append(c.Endpoints, client[0].String()), append(initial, name+"="+peer[0].String())
		c.configs[i] = func() *embed.Config {
			config := embed.NewConfig()
			config.Name, config.Dir, config.InitialCluster = name, filepath.Join(dir, name), strings.Join(initial, ",")
			config.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop())
			config.ListenPeerUrls, config.AdvertisePeerUrls = peer, peer
			config.ListenClientUrls, config.AdvertiseClientUrls = []url.URL{{Scheme: "https", Host: addresses[3*i+2]}}, client
			config.ClientTLSInfo.CertFile, config.ClientTLSInfo.KeyFile = c.Cert, c.Key
			config.ClientTLSInfo.TrustedCAFile, config.ClientTLSInfo.ClientCertAuth = c.CA, true
			config.TickMs, config.ElectionMs = 50, 500
			config.UnsafeNoFsync = true // a member is only ever stopped, and its machine stays up
			config.GRPCAdditionalServerOptions = options
			return config
		}
	}
	t.Cleanup(func() { c.Stop(0, 1, 2) })
	c.Restart(0, 1, 2)
	return c
}

// Flags returns the options with which isthmus-controlplane uses the cluster.
func (c *Cluster) Flags() []string {
	return []string{"--etcd-endpoints", strings.Join(c.Endpoints, ","), "--etcd-cert", c.Cert, "--etcd-key", c.Key, "--etcd-ca", c.CA}
}

// Stop stops members, numbered from 0, as a crash does: without handing over raft leadership or draining connections.
func (c *Cluster) Stop(members ...int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var stopped sync.WaitGroup
	for _, i := range members {
		if e := c.running[i]; e != nil {
			c.running[i] = nil
			c.disconnect[i]()
			stopped.Go(func() {
				e.Server.HardStop()
				e.Close()
			})
		}
	}
	stopped.Wait()
}

// Restart starts stopped members with their data and addresses. If that makes a quorum, it waits until every running member serves.
func (c *Cluster) Restart(members ...int) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, i := range members {
		if c.running[i] != nil {
			continue
		}
		config := c.configs[i]()
		e, err := embed.StartEtcd(config)
		if err != nil {
			c.t.Fatalf("start etcd member %d: %v", i, err)
		}
		if c.disconnect[i], err = relay(config.AdvertiseClientUrls[0].Host, config.ListenClientUrls[0].Host); err != nil {
			e.Close()
			c.t.Fatalf("start etcd member %d: %v", i, err)
		}
		c.running[i] = e
	}
	var up []*embed.Etcd
	for _, e := range c.running {
		if e != nil {
			up = append(up, e)
		}
	}
	if len(up) <= Members/2 {
		return
	}
	for _, e := range up {
		select {
		case <-e.Server.ReadyNotify():
		case err := <-e.Err():
			c.t.Fatalf("etcd %s: %v", e.Config().Name, err)
		case <-time.After(time.Minute):
			c.t.Fatalf("etcd %s is not ready after a minute", e.Config().Name)
		}
	}
}

// Leader returns the member that is the raft leader, or -1 if there is none.
func (c *Cluster) Leader() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, e := range c.running {
		if e != nil && e.Server.Leader() == e.Server.MemberID() {
			return i
		}
	}
	return -1
}

// reservePorts returns n addresses of ip that stay free while a member is stopped.
func reservePorts(t testing.TB, ip net.IP, n int) (addresses []string) {
	t.Helper()
	for range n {
		addresses = append(addresses, fmt.Sprint(ip, ":", testport.Reserve(t).Port()))
	}
	return addresses
}
