//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/testbed"
	"isthmus.dev/isthmus/xds/xdsname"
)

// TestDirectSlotsFailOver is the short form of TestDirectSlotsUnderFaults: the nearest gateway hangs, and each request opens
// a TCP connection.
func TestDirectSlotsFailOver(t *testing.T) {
	d := up(t, "--clusters", "3", "--no-app")
	s := testbed.NewMesh(t, d.dir, faultRate).Over(t, "tcp", d.cli(t)).Freezes()[0]
	s.NoSessions = true
	trial := s.Begin(t, faultRate/2)
	if endpoints := s.Client.Envoy(t, "/clusters"); !strings.Contains(endpoints, xdsname.DirectPrefix+"north") {
		t.Fatalf("the client has no direct slot in north:\n%s", endpoints)
	}
	trial.Inject(t)
	frozen := time.Now() // a connection that was open before may break with the gateway
	trial.Await(t, "new connections to go to the other cluster", func(rs loadgen.Requests) bool {
		rs = rs.Since(frozen).Where(func(r loadgen.Request) bool { return r.Err == "" && trial.Avoided(r) })
		return rs.LastStreak(faultRate/2) != nil
	})
	trial.Restore()
	if failed := trial.Finish(t).Requests.Since(frozen).Failed(); len(failed) > 0 {
		t.Errorf("want no failed connection, got %v", failed)
	}
}

// holdSessions opens a session for each argument KIND:HOST:PORT, and reports its end. It has no timeout, so only the mesh ends one.
const holdSessions = `import os, select, socket, sys, threading, time
def connect(host: str, port: str) -> socket.socket:
    while True:
        try:
            s = socket.create_connection((host, int(port)))
            if s.recv(100):
                return s
        except OSError:
            pass
        time.sleep(0.2)
def hold(name: str, s: socket.socket) -> None:
    try:
        while not select.select([s], [], [], 0)[0] or s.recv(4096):
            if name.startswith("busy"):
                s.sendall(b"line\n")
            time.sleep(0.2)
    except OSError:
        pass
    os.write(1, f"{name} ended\n".encode())
for name in sys.argv[1:]:
    threading.Thread(target=hold, args=(name, connect(*name.split(":")[1:]))).start()
os.write(1, b"all are open\n")
threading.Event().wait()`

// TestLostPathEndsSessionsWithShortKeepalive is the short form of TestLostPathEndsBusySessions, and needs no root.
func TestLostPathEndsSessionsWithShortKeepalive(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "2", "--no-app")
	d.apply(t, "east", istioObject("DestinationRule", "db",
		"host: "+testbed.Host("db")+", trafficPolicy: {connectionPool: {tcp: {tcpKeepalive: {time: 2s, interval: 2s, probes: 4}}}}"))
	bed := testbed.New(t, d.dir)
	bed.Server(t, "west", "db", "db")
	bed.Server(t, "west", "archive", "archive")
	session := func(kind, service string) string {
		return fmt.Sprint(kind, ":", testbed.Host(service), ":", loadgen.TCPPort)
	}
	idle, busy, withoutRule := session("idle", "db"), session("busy", "db"), session("busy", "archive")
	client := d.workload(t, "east", "", "--name", "client", "-n", "shop", "--drain", "1s", "--",
		"python3", "-IS", "-c", holdSessions, idle, busy, withoutRule)
	client.says(t, "all are open")
	if out := client.output(); strings.Contains(out, " ended") {
		t.Fatalf("a session ended before the fault:\n%s", out)
	}

	d.fault(t, "cut", "west")
	eventually(t, deadline, func() string { // less than the 130 s of the default keepalive
		if out := client.output(); !strings.Contains(out, idle+" ended") || !strings.Contains(out, busy+" ended") {
			return "want the end of both sessions with the rule:\n" + out
		}
		return ""
	})
	if out := client.output(); strings.Contains(out, withoutRule+" ended") {
		t.Errorf("the session without the rule ended as early:\n%s", out)
	}
}
