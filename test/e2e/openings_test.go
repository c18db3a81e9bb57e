//go:build e2e

package e2e

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// digestServer reads each connection to its end. It logs the digest of the bytes, if there were any, and responds with it.
const digestServer = `import hashlib, socketserver, sys, threading
class Digest(socketserver.StreamRequestHandler):
    def handle(self):
        data = self.rfile.read()
        digest = hashlib.sha256(data).hexdigest()[:12]
        if data:
            with open(sys.argv[1], "a") as log: log.write(digest + "\n")
        self.wfile.write(digest.encode())
socketserver.TCPServer.request_queue_size = 256
for port in sys.argv[2:]:
    threading.Thread(target=socketserver.ThreadingTCPServer(("", int(port)), Digest).serve_forever).start()
print("started", flush=True)`

// openingsClient plays a file of openings, eight at a time, and prints a line with each one's response.
const openingsClient = `import base64, concurrent.futures, json, socket, sys, time
def play(o):
    data = base64.b64decode(o["Data"])
    try:
        with socket.create_connection((sys.argv[2], int(sys.argv[3])), 60) as c:
            for pause, part in zip(o["Pauses"], (data[:o["Split"]], data[o["Split"]:], b"")):
                if pause: time.sleep(pause)
                if part: c.sendall(part)
            if not o["HalfClose"]: return "closed"
            c.shutdown(socket.SHUT_WR)
            return c.makefile().read()
    except OSError as e: return str(e)
print("\n".join(concurrent.futures.ThreadPoolExecutor(8).map(play, json.load(open(sys.argv[1])))))`

// opening is a connection that is not HTTP. Pauses, in seconds, precede its two writes and its close.
type opening struct {
	Data      []byte
	Split     int
	Pauses    [3]float64
	HalfClose bool
}

// bufferLimits are the sizes of a TLS record, a gateway's buffer, the relay's, a Unix socket's, and one and two of Envoy's.
var bufferLimits = []int{16 << 10, 32 << 10, 64 << 10, 208 << 10, 1 << 20, 2 << 20}

// aroundLimits returns openings that end just as a buffer fills.
func aroundLimits(random *rand.Rand) (all []opening) {
	for _, limit := range bufferLimits {
		// TLS adds 22 bytes to each record, so the framed bytes reach a limit up to 0.14% earlier.
		for _, size := range []int{limit - random.IntN(limit/750), limit + random.IntN(3) - 1} {
			o := opening{Data: make([]byte, size), HalfClose: true}
			for i := 1; i < size; i += 997 {
				o.Data[i] = byte(random.Uint32())
			}
			all = append(all, o)
		}
	}
	return all
}

func generateOpenings(random *rand.Rand) (all []opening) {
	for _, start := range []string{
		"", "G", "GET ", "GET key\r\n", "POST /x HTTP/1.", "PRI * HTTP/2.0", "OPTIONS * RTSP/1.0\r\n", "\r\n", "\x16", "ruok",
		"<13>paid\n", strings.Repeat("8 <13>paid", 10_000), "jobs.done 1 1700000000\n",
	} {
		for _, size := range []int{0, 0, 1 << random.IntN(21)} {
			o := opening{Data: []byte(start), HalfClose: len(all)%2 == 0}
			for i := range size { // starts with NUL, so that it never completes a request line
				o.Data = append(o.Data, byte(random.IntN(i+1)))
			}
			o.Split = random.IntN(len(o.Data) + 1)
			for i := range o.Pauses {
				o.Pauses[i] = []float64{0, 0, 0, 0, 0.01, 0.25}[random.IntN(6)]
			}
			all = append(all, o)
		}
	}
	return all
}

// keepsEveryByte checks that the server gets each opening whole, and that a client that still reads gets the response.
func keepsEveryByte(t *testing.T, from clientPod, log, host string, port int) {
	seed := rand.Uint64()
	t.Log("seed:", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	openings, file := generateOpenings(random), filepath.Join(t.TempDir(), "openings")
	if net.ParseIP(host) == nil { // only mTLS needs room in a buffer for its close
		openings = append(openings, aroundLimits(random)...)
	}
	encoded, _ := json.Marshal(openings)
	if err := os.WriteFile(file, encoded, 0o600); err != nil {
		t.Fatal(err)
	}
	earlier, _ := os.ReadFile(log) // missing before the first connection
	out, err := from.run(t, []string{"python3", "-IS", "-c", openingsClient, file, host, fmt.Sprint(port)})
	if err != nil {
		t.Fatal(err)
	}
	var want []string
	for i, o := range openings {
		digest := fmt.Sprintf("%.6x", sha256.Sum256(o.Data))
		if got := strings.Split(out, "\n")[i]; o.HalfClose && got != digest || !o.HalfClose && got != "closed" {
			t.Errorf("%.30q (%d bytes, split at %d, pauses %v): the client got %q", o.Data, len(o.Data), o.Split, o.Pauses, got)
		}
		if len(o.Data) > 0 {
			want = append(want, digest)
		}
	}
	slices.Sort(want)
	eventually(t, 20*time.Second, func() string {
		all, _ := os.ReadFile(log)
		return cmp.Diff(want, slices.Sorted(strings.FieldsSeq(string(all[len(earlier):]))))
	})
}

// awaitGreeting waits until an empty connection gets the server's response, or until it does not.
func awaitGreeting(t *testing.T, dial func() (net.Conn, error), want bool) {
	eventuallyReturns(t, fmt.Sprint(want), func() (string, error) {
		c, err := dial()
		if err != nil {
			return "", err
		}
		defer func() { _ = c.Close() }()
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		_ = c.(*net.TCPConn).CloseWrite()
		got, _ := io.ReadAll(c)
		return fmt.Sprint(len(got) > 0), nil
	})
}

// Port 9000 declares tcp, 9100 declares nothing, and no Service names 9200.
func TestBytesThatAreNotHTTPArriveAsOnATCPPort(t *testing.T) {
	t.Parallel()
	d, log := up(t, "--clusters", "2", "--no-app"), filepath.Join(t.TempDir(), "digests")
	d.apply(t, "west", exportedService("sink", "{name: tcp, port: 9000}", "{name: syslog, port: 9100}")+
		security("PeerAuthentication", "shop", "default", "{mtls: {mode: PERMISSIVE}}"))
	d.workload(t, "west", "", "--name", "servers", "-n", "shop", "--label", "app=servers",
		"--", "python3", "-IS", "-c", digestServer, log, "9000", "9100", "9200").says(t, "started")
	clients := d.clientPods(t, "west", "east")
	east, west, pod := clients["east"], clients["west"], podAddress(t, d, "west", "servers")
	to := func(from clientPod, port string) func() (net.Conn, error) {
		return func() (net.Conn, error) { return from.dial(t, from.host("sink")+port) }
	}
	greets := func(from clientPod, port string, want bool) { awaitGreeting(t, to(from, port), want) }
	check := func(name string, from clientPod, host string, port int) {
		t.Run(name, func(t *testing.T) { keepsEveryByte(t, from, log, host, port) })
	}
	greets(east, ":9000", true)
	greets(west, ":9000", true)
	if got := found(t, d.isthmus(t, "west", "analyze", "-n", "shop", "-o", "json")); !strings.Contains(fmt.Sprint(got), "info ISM0247") {
		t.Errorf("findings %q, want one about the headers on the undeclared port", got)
	}
	check("tcp", east, east.host("sink"), 9000)
	check("undeclared", west, west.host("sink"), 9100)
	check("undeclared in another cluster", east, east.host("sink"), 9100)
	for _, port := range []int{9000, 9100, 9200} { // a pod's address is reached in plaintext
		check(fmt.Sprint("plaintext to ", port), west, pod, port)
	}

	d.apply(t, "west", istio("VirtualService", "sink", "{hosts: [sink], http: [{route: [{destination: {host: sink}}]}]}")+
		security("AuthorizationPolicy", "shop", "sink",
			"{rules: [{from: [{source: {namespaces: [shop]}}]}, {to: [{operation: {paths: [/open]}}]}]}"))
	greets(east, ":9000", false)
	check("undeclared with an HTTP route and an HTTP policy", west, west.host("sink"), 9100)
}
