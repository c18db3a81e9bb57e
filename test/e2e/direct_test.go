//go:build long

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/testbed"
)

// TestDirectSlotsUnderFaults covers the ports whose connections go straight to another cluster's gateway.
func TestDirectSlotsUnderFaults(t *testing.T) {
	d := up(t, "--clusters", "3", "--no-app")
	m := testbed.NewMesh(t, d.dir, faultRate)
	for _, s := range slices.Delete(m.Over(t, "undeclared", d.cli(t)).Freezes(), 1, 2) { // without the local sidecar
		t.Run("undeclared/frozen/"+s.Name, func(t *testing.T) { staysAway(t, s) })
	}
	tcp := m.Over(t, "tcp", d.cli(t))
	t.Run("tcp/frozen/remote-sidecar", func(t *testing.T) {
		trial := tcp.Freezes()[2].Begin(t, faultRate/2)
		trial.Inject(t)
		// Envoy alone would send every second connection there whenever an ejection ends, so no series of them would be complete.
		trial.Await(t, "new connections to avoid the pod", func(rs loadgen.Requests) bool {
			first := slices.IndexFunc(rs, func(r loadgen.Request) bool { return r.N == len(rs)-5*faultRate })
			return first >= 0 && rs[first].Due.After(trial.Injected) && len(rs.Numbered(0, len(rs))) == len(rs)
		})
		trial.Restore()
		if failed := trial.Finish(t).Requests.Failed(); len(failed) > 0 {
			t.Errorf("want no failed request, got %v", failed)
		}
	})
	t.Run("tcp/one of two addresses is lost", func(t *testing.T) {
		s := tcp.SecondAddress(t, d.cli(t))
		s.NoSessions = true
		losesNothing(t, s, 10*time.Second)
	})
}

// httpFrom returns a client in a pod that connects to one port of a service, whose name it resolves now.
func httpFrom(t *testing.T, pod *testbed.Pod, service string) *http.Client {
	network, host := pod.Network(t), ""
	eventually(t, time.Minute, func() (problem string) {
		network.Do(t, func() error {
			c, err := (&sessionServer{host: testbed.Host(service)}).dial()
			if err != nil {
				problem = err.Error()
				return nil
			}
			host, _, _ = net.SplitHostPort(c.RemoteAddr().String())
			return c.Close()
		})
		return problem
	})
	dial := func(context.Context, string, string) (c net.Conn, err error) {
		network.Do(t, func() error {
			c, err = net.Dial("tcp4", net.JoinHostPort(host, fmt.Sprint(loadgen.HTTPPort)))
			return nil
		})
		return c, err
	}
	client := &http.Client{Timeout: 3 * time.Minute, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
	eventually(t, time.Minute, func() string { return getAfter(client, 0).Err })
	return client
}

func getAfter(client *http.Client, delay time.Duration) loadgen.Request {
	return loadgen.Send(client, "http://service", loadgen.Request{Method: http.MethodGet, Due: time.Now(), Delay: delay})
}

// TestOnlyDeadConnectionsAreGivenUp sends single requests, so that no other traffic shows whether a peer is alive.
func TestOnlyDeadConnectionsAreGivenUp(t *testing.T) {
	d := up(t, "--clusters", "3", "--no-app")
	m := testbed.NewMesh(t, d.dir, faultRate)
	clients := map[string]*http.Client{}
	for _, service := range []string{m.Remote.Name, m.Over(t, "undeclared", d.cli(t)).Remote.Name} {
		clients[service] = httpFrom(t, m.Client, service)
	}
	each := func(f func(service string, client *http.Client)) (wait func()) {
		var all sync.WaitGroup
		for service, client := range clients {
			for range 2 { // one for each preferred replica
				all.Go(func() { f(service, client) })
			}
		}
		return all.Wait
	}
	get := func(t *testing.T, delay time.Duration, repeated bool) func() {
		return each(func(service string, client *http.Client) {
			r := getAfter(client, delay)
			t.Logf("%s: %d attempts, %v late", service, r.Attempts, r.Latency)
			if r.Err != "" || r.Attempts > 1 != repeated {
				t.Errorf("%s: %+v, want success, repeated: %t", service, r, repeated)
			}
		})
	}
	t.Run("a slow GET is sent once", func(t *testing.T) { get(t, 40*time.Second, false)() })
	t.Run("uploads fill a slow link", func(t *testing.T) {
		defer m.Client.Narrow(2e6)(t)()
		each(func(service string, client *http.Client) {
			response, err := client.Post("http://service/work?delay=0s", "", bytes.NewReader(make([]byte, 1500<<10)))
			if err != nil || response.Body.Close() != nil || response.StatusCode != http.StatusOK {
				t.Errorf("%s: %v, %v", service, response, err)
			}
		})()
	})
	t.Run("a GET is repeated when its gateway freezes", func(t *testing.T) {
		for _, client := range clients { // the slow link may have made suspects
			eventually(t, time.Minute, func() string {
				if r := getAfter(client, 0); r.Err != "" || r.Server[:5] != "north" {
					return fmt.Sprintf("%+v", r)
				}
				return ""
			})
		}
		wait := get(t, 5*time.Second, true)
		<-time.After(time.Second)
		defer m.Freezes()[0].Fault(t)()
		wait()
	})
}

// TestNewConnectionsNeedNoAgent pauses a client's agent after it has loaded the hosts.
func TestNewConnectionsNeedNoAgent(t *testing.T) {
	d := up(t, "--clusters", "3", "--no-app")
	m := testbed.NewMesh(t, d.dir, faultRate)
	network, addresses := m.Client.Network(t), []string{}
	for _, service := range []string{m.Local.Name, m.Remote.Name} {
		httpFrom(t, m.Client, service)
		network.Do(t, func() error {
			c, err := (&sessionServer{host: testbed.Host(service)}).dial()
			if err != nil {
				return err
			}
			addresses = append(addresses, c.RemoteAddr().(*net.TCPAddr).IP.String())
			return c.Close()
		})
	}
	defer m.AgentPauses()[0].Fault(t)()
	for _, address := range slices.Repeat(addresses, 4) {
		for port, want := range map[int]string{loadgen.HTTPPort: "HTTP/1.1 200", loadgen.TCPPort: "/"} { // the greeting is CLUSTER/POD
			network.Do(t, func() error {
				c, err := net.Dial("tcp4", net.JoinHostPort(address, fmt.Sprint(port)))
				if err != nil {
					return err
				}
				_ = c.SetDeadline(time.Now().Add(time.Minute))
				_, _ = fmt.Fprint(c, "GET /work?delay=0s HTTP/1.1\r\nHost: service\r\n\r\n")
				reply := make([]byte, 12)
				if _, err := c.Read(reply); err != nil || !bytes.Contains(reply, []byte(want)) {
					t.Errorf("%s: got %q (%v), want %q", c.RemoteAddr(), reply, err, want)
				}
				return c.Close()
			})
		}
	}
}
