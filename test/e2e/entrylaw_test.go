//go:build e2e

package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// useOutside uses each NAME or NAME=ADDRESS in every way that playOutside serves, and prints one line for each use.
const useOutside = `import concurrent.futures as f, http.client, socket, ssl, struct, sys
def get(to, host, tls=False, sni=None):
    c = http.client.HTTPConnection(to, 8443 if tls else 8001, timeout=20)
    c.connect()
    if tls:
        c.sock = ssl._create_unverified_context().wrap_socket(c.sock, server_hostname=sni)
    c.request("GET", "/", headers={"Host": host})
    r = c.getresponse()
    return r.status, r.getheader("Seen-Host")
def udp(to, data):
    s = socket.socket(type=socket.SOCK_DGRAM)
    s.settimeout(10)
    s.connect(to)
    s.send(data)
    return s.recv(512)
def records(name, kind):
    labels = b"".join(bytes([len(l)]) + l.encode() for l in name.split("."))
    return udp(("127.0.0.1", 15053), struct.pack("!6H", 1, 256, 1, 0, 0, 0) + labels + struct.pack("!BHH", 0, kind, 1))[7]
uses = {
    "HTTP": lambda name, to: get(to, name + ":8001"),
    "HTTP with another Host": lambda name, to: get(to, "backend"),
    "TLS": lambda name, to: get(to, name, True, name),
    "TLS without SNI": lambda name, to: get(to, name, True),
    "server first": lambda name, to: socket.create_connection((to, 7001), 20).recv(1)[0],
    "UDP": lambda name, to: udp((to, 7001), b"hello"),
    "MX, TXT, SRV": lambda name, to: [records(name, kind) for kind in (15, 16, 33)],
    "PTR": lambda name, to: socket.gethostbyaddr(socket.gethostbyname(to))[0],
}
def use(job):
    name, _, to = job[0].partition("=")
    try:
        return "%s: %s: %s" % (name, job[1], uses[job[1]](name, to or name))
    except Exception as e:
        return "%s: %s: FAILED %r" % (name, job[1], e)
print(*f.ThreadPoolExecutor(64).map(use, [(a, u) for a in sys.argv[1:] for u in uses]), sep="\n")`

// resolveAll prints NAME=ADDRESS for each argument.
const resolveAll = `import socket, sys
for name in sys.argv[1:]:
    try:
        print(name + "=" + socket.gethostbyname(name))
    except socket.gaierror as e:
        print(name + "=" + {socket.EAI_NONAME: "NXDOMAIN", socket.EAI_AGAIN: "SERVFAIL"}.get(e.errno, "error"))`

func istioObject(kind, name, spec string) string {
	const format = "---\n{apiVersion: networking.istio.io/v1, kind: %s, metadata: {name: %s, namespace: shop}, spec: {%s}}\n"
	return fmt.Sprintf(format, kind, name, spec)
}

// entryForms returns a ServiceEntry of each form with each kind of port list, and a name that each covers.
func entryForms() (yaml string, names []string) {
	const static = "resolution: STATIC, endpoints: [{address: " + outsideAddress + "}]"
	for _, form := range []struct{ name, label, spec string }{
		{"none", "a", "resolution: NONE"},
		{"dns", "a", "resolution: DNS"},
		{"round-robin", "a", "resolution: DNS_ROUND_ROBIN"},
		{"static", "a", static},
		{"range", "a", "addresses: [198.51.100.0/24]"},
		{"wild-none", "*", "resolution: NONE"},
		{"wild-dynamic", "*", "resolution: DYNAMIC_DNS"},
		{"wild-static", "*", static},
	} {
		for _, ports := range []struct{ name, list string }{
			{"declared", "{name: a, number: 8001, protocol: HTTP}, {name: b, number: 8443, protocol: TLS}"},
			{"detected", "{name: a, number: 8001}, {name: b, number: 8443}, {name: c, number: 7001}"},
			{"other", "{name: a, number: 443, protocol: TLS}, {name: b, number: 7001, protocol: UDP}"},
		} {
			id := form.name + "-" + ports.name
			yaml += istioObject("ServiceEntry", id, fmt.Sprintf("hosts: ['%s.%s.example'], ports: [%s], %s", form.label, id, ports.list, form.spec))
			names = append(names, "a."+id+".example")
		}
	}
	return yaml, names
}

// entryLab is a client pod, and an external machine.
type entryLab struct {
	*demo
	pod clientPod
}

func (l entryLab) python(t *testing.T, script string, args ...string) string {
	t.Helper()
	out, err := l.pod.run(t, append([]string{"python3", "-IS", "-c", script}, args...))
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// awaitCached waits until the client's sidecar has stored a configuration with or without a match. That uses no host.
func (l entryLab) awaitCached(t *testing.T, text string, want bool) {
	t.Helper()
	eventually(t, deadline, func() string {
		files, _ := filepath.Glob(filepath.Join(l.dir, "east", "workload", "*"+clientPodName+"*", "xds.cache")) // the pattern is valid
		if len(files) != 1 {
			return fmt.Sprint("the client's caches: ", files)
		}
		if cache, err := cachedResources(filepath.Dir(files[0])); err != nil || regexp.MustCompile(text).Match(cache) != want {
			return fmt.Sprintf("the cache has %q: want %t (error: %v)", text, want, err)
		}
		return ""
	})
}

func (l entryLab) status(t *testing.T, url string) string {
	t.Helper()
	// After a failure the status is 000.
	out, _ := l.pod.run(t, []string{"curl", "-s", "--noproxy", "*", "-m", "20", "-w", "%{http_code}", "-o", "/dev/null", url})
	return out
}

// TestServiceEntryBreaksNothing compares what a client observes before a ServiceEntry exists, at its first use without a
// control plane, and at the cached addresses after its deletion.
func TestServiceEntryBreaksNothing(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "2", "--no-app", "--dns-upstream", fmt.Sprintf("%s:%d", outsideAddress, outsideNames))
	d.machine(t, "east", "outside", outsideAddress)
	l := entryLab{d, d.clientPods(t, "east")["east"]}
	entries, names := entryForms()
	var before string
	eventually(t, deadline, func() string {
		if before = l.python(t, useOutside, names...); strings.Contains(before, "FAILED") {
			return before
		}
		return ""
	})
	same := func(when string, targets []string) {
		t.Helper()
		if diff := cmp.Diff(before, l.python(t, useOutside, targets...)); diff != "" {
			t.Errorf("%s (-without entries +now):\n%s", when, diff)
		}
	}
	d.apply(t, "east", entries+ruledEntries)
	d.apply(t, "east", istioObject("ServiceEntry", "last", "hosts: [last.example], ports: [{name: http, number: 80}]"))
	// Name tables follow listeners and routes. A host's on-demand description, which also has its address, does not wait.
	l.awaitCached(t, `(?s)\.NameTable.{1,12}last\.example`, true)
	d.awaitReserved(t, "east", clientPodName, "empty"+inShop, anyListener, true)
	d.awaitReserved(t, "east", clientPodName, "last.example", anyListener, true)
	l.awaitCached(t, `outbound\|80\|\|(slow\.|tls\.|last\.)example`, false)
	if got := l.status(t, "slow.example"); got != "202" {
		t.Errorf("the first request to a host whose DNS server is slow: status %s, want 202", got)
	}
	d.fault(t, "kill", "east/controlplane")
	same("at the first use, without a control plane", names)
	l.checkRulesAndNames(t)
	cached := strings.Fields(l.python(t, resolveAll, names...))
	if n := strings.Count(fmt.Sprint(cached), "=240."); n != len(names) {
		t.Errorf("only %d names have a virtual IP: %v", n, cached)
	}
	d.fault(t, "restore", "east/controlplane")
	if r := d.try(t, "east", entries, "delete", "-f", "-"); r.code != 0 {
		t.Fatal(r.stderr)
	}
	eventually(t, deadline, func() string {
		if got := l.python(t, resolveAll, names...); strings.Contains(got, "=240.") {
			return got
		}
		return ""
	})
	same("at the cached addresses of deleted entries", cached)
	_, deleted, _ := strings.Cut(cached[0], "=")
	l.checkSettings(t, deleted)
}

// ruledEntries work only if their rules apply.
var ruledEntries = istioObject("ServiceEntry", "slow",
	"hosts: [slow.example, slow.reserved.example], resolution: DNS, ports: [{name: http, number: 80, targetPort: 8001}]") +
	istioObject("ServiceEntry", "tls",
		"hosts: [tls.example, '*.tls.example'], ports: [{name: http, number: 80, targetPort: 8443}]") +
	istioObject("DestinationRule", "tls", "host: tls.example, trafficPolicy: {tls: {mode: SIMPLE, insecureSkipVerify: true}}") +
	istioObject("DestinationRule", "wild", "host: '*.tls.example', trafficPolicy: {tls: {mode: SIMPLE, insecureSkipVerify: true}}") +
	istioObject("ServiceEntry", "routed", "hosts: [routed.example, '*.routed.example'], ports: [{name: http, number: 8001}]") +
	istioObject("VirtualService", "routed",
		"hosts: [routed.example, '*.routed.example'], http: [{route: [{destination: {host: empty, port: {number: 80}}}]}]") + `---
{apiVersion: v1, kind: Service, metadata: {name: empty, namespace: shop}, spec: {selector: {app: none}, ports: [{name: http, port: 80}]}}
`

func (l entryLab) checkRulesAndNames(t *testing.T) {
	for url, want := range map[string]string{
		"tls.example": "202", "a.tls.example": "202", "slow.reserved.example": "202",
		"routed.example:8001": "503", "a.routed.example:8001": "503", "missing.routed.example:8001": "503",
	} {
		if got := l.status(t, url); got != want {
			t.Errorf("%s: status %s, want %s", url, got, want)
		}
	}
	for name, want := range map[string]string{
		"missing.wild-none-declared.example.":  "NXDOMAIN",
		"loopback.wild-none-declared.example.": "127.0.0.1",
		"partner.shop.":                        outsideAddress,
	} {
		if got := l.python(t, resolveAll, name); got != name+"="+want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	if got := l.python(t, resolveAll, "empty.shop."); !strings.HasPrefix(got, "empty.shop.=240.") {
		t.Errorf("%s, want the virtual IP of the Service, from the reserve", got)
	}
}

// checkSettings checks that the outbound traffic policy governs unlisted ports and deleted entries, however hosts are loaded.
func (l entryLab) checkSettings(t *testing.T, deleted string) {
	for _, c := range []struct{ load, mode, want string }{
		{"OnDemand", "REGISTRY_ONLY", "000"}, {"All", "ALLOW_ANY", "202"}, {"All", "REGISTRY_ONLY", "000"},
	} {
		l.apply(t, "east", fmt.Sprintf(`{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, spec: {outboundTrafficPolicy: {mode: %s}},
  metadata: {name: default, namespace: isthmus-system, annotations: {isthmus.dev/load-hosts: %s}}}`, c.mode, c.load))
		l.awaitCached(t, "/index", c.load == "OnDemand")
		eventually(t, deadline, func() string {
			for url, want := range map[string]string{
				"tls.example:8001": c.want, "b.tls.example:8001": c.want, deleted + ":8001": c.want, "b.tls.example": "202",
			} {
				if got := l.status(t, url); got != want {
					return fmt.Sprintf("%s, %s: %s: status %s, want %s", c.load, c.mode, url, got, want)
				}
			}
			return ""
		})
	}
}
