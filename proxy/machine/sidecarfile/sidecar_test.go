package sidecarfile

import (
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.org/x/text/encoding/unicode"

	"isthmus.dev/isthmus/internal/hint"
)

var full = File{
	Name: "web", Enrollment: "123", Users: []string{"www-data", "1000"}, Service: "no", Ports: []Port{{"http", 80, "http"}, {"tcp", 5432, "tcp"}}, Export: true,
	Labels: map[string]string{"version": "1.0", "example.com/on": "true"}, Zone: "a", Probe: `http:/up?a="b"&c`, InboundPorts: []uint16{81}, Loopback: true,
	ExcludeInboundPorts: []uint16{9100}, ExcludeOutboundPorts: []uint16{25}, ExcludeOutboundRanges: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")},
	ExcludeInterfaces: []string{"wg*"}, MetricsAddress: netip.MustParseAddr("127.0.0.1"), ApplicationMetricsPort: 9090, ApplicationMetricsPath: "/m",
	Drain: 5 * time.Second, PortOffset: 200,
}

func TestFileSurvivesFormattingAndEditors(t *testing.T) {
	utf16 := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder()
	for _, want := range []File{full, {Name: "web", Enrollment: "host", AllUsers: true}} {
		text := want.Format()
		wide, err := utf16.String(text)
		if err != nil {
			t.Fatal(err)
		}
		for name, saved := range map[string]string{
			"as written": text, "BOM and CRLF": "\uFEFF" + strings.ReplaceAll(text, "\n", "\r\n"), "UTF-16": wide, "document markers": "---\n" + text + "---\n",
			"a quoted number": strings.Replace(text, "port: 80", `port: "80"`, 1),
		} {
			got, err := parse("web", []byte(saved))
			if diff := cmp.Diff(want, got, cmpopts.EquateEmpty(), cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{})); err != nil || diff != "" {
				t.Errorf("%s: %v\n%s", name, err, diff)
			}
		}
	}
}

func TestEveryFieldIsWrittenAndDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/machine-sidecar.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[File]()) {
		if name := field.Tag.Get("yaml"); name != "-" && (!strings.Contains(full.Format(), "\n"+name+":") || !strings.Contains(string(page), "`"+name+"`")) {
			t.Errorf("%s is missing from file.tmpl or machine-sidecar.md", name)
		}
	}
}

func TestInvalidFileIsRejected(t *testing.T) {
	const valid = "enrollment: host\nusers: [www-data]\n"
	for text, want := range map[string]string{
		"# nothing\n":                                    "empty",
		valid + "user: x":                                `line 3: unknown field "user"`,
		valid + "users: [x]":                             "already defined",
		valid + "---\nzone: a":                           "more than one",
		valid + "inboundPorts: [70000]":                  "line 3",
		valid + "inboundPorts: [0]":                      "between 1 and 65535",
		valid + "inboundPorts: [15006]":                  "reserved",
		valid + "inboundPorts: [15106]\nportOffset: 100": "reserved",
		valid + "portOffset: 50":                         "multiple of 100",
		valid + "portOffset: 1400":                       "multiple of 100",
		valid + "allUsers: true":                         "either users or allUsers",
		valid + "export: true":                           "need a service",
		valid + "probe: udp":                             "want tcp",
		valid + "loopback: true":                         "needs an inbound port",
		valid + "excludeOutboundRanges: ['fd00::/8']":    "not an IPv4 network",
		valid + "excludeOutboundRanges: [10.0.0.1]":      "10.0.0.1",
		valid + "excludeInterfaces: [lo]":                "cannot exclude",
		valid + "excludeInterfaces: ['*']":               "cannot exclude",
		"users: [www-data]":                              "enrollment",
	} {
		path := Path(t.TempDir(), "web")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, _, err := load(path); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) || hint.Of(err) == "" {
			t.Errorf("%q: got %v, want %q with the path and a hint", text, err, want)
		}
	}
}

func TestListSkipsBackupsAndReportsDamagedFiles(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"web.yaml": full.Format(), "web.yaml~": "", ".web.yaml": "", "db.yaml": "damaged"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if files, err := List(dir); len(files) != 1 || err == nil || strings.Contains(err.Error(), "web.yaml") {
		t.Errorf("got %d files and %v, want one file and an error about db.yaml", len(files), err)
	}
	if got, other := Using(dir, full.Enrollment), Using(dir, "other"); !cmp.Equal(got, []string{"web"}) || other != nil {
		t.Errorf("got the sidecars %v and %v, want [web] and none", got, other)
	}
}
