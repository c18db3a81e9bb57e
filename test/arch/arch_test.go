package arch_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"isthmus.dev/isthmus/test/arch"
)

// root is the clone, seen from this package.
const root = "../.."

func TestImports(t *testing.T) {
	graph, err := arch.Load(root)
	if err != nil {
		t.Fatal(err)
	}
	for _, rule := range arch.Rules {
		t.Run(strings.ReplaceAll(rule.Name, " ", "-"), func(t *testing.T) {
			for _, broken := range rule.Check(graph) {
				t.Error(broken)
			}
			for _, subject := range rule.Subjects {
				if len(graph.Own(subject)) == 0 {
					t.Errorf("no package matches %s, the rule checks nothing there", subject)
				}
			}
		})
	}
	for _, directory := range slices.Concat(arch.Layers...) {
		if len(graph.Own(directory+"/...")) == 0 {
			t.Errorf("%s has no package: correct arch.Layers", directory)
		}
	}
}

func TestSource(t *testing.T) {
	broken, err := arch.Source(os.DirFS(root))
	if err != nil {
		t.Fatal(err)
	}
	for _, message := range broken {
		t.Error(message)
	}
}

// TestRulesBite breaks every rule in a made-up module and, beside it, does what the rule allows.
func TestRulesBite(t *testing.T) {
	const m = arch.Module + "/"
	tests := []struct {
		rule    string
		why     string
		graph   arch.Graph
		allowed bool
	}{
		{"mesh is the vocabulary", "a module", arch.Graph{m + "mesh": {"fmt", "google.golang.org/protobuf/proto"}}, false},
		{"mesh is the vocabulary", "one of our packages", arch.Graph{m + "mesh": {m + "api/adminpb"}}, false},
		{"mesh is the vocabulary", "the standard library", arch.Graph{m + "mesh": {"net/netip"}}, true},

		{"pure packages have no effects", "directly", arch.Graph{m + "trust/anchor": {"net/http"}}, false},
		{"pure packages have no effects", "below a forbidden module", arch.Graph{m + "federation/catalog": {"go.etcd.io/etcd/client/v3"}}, false},
		{"pure packages have no effects", "stubs", arch.Graph{m + "proxy/envoy/bootstrap": {m + "api/rpc/adminrpc"}}, false},
		{"pure packages have no effects", "through a package of ours", arch.Graph{
			m + "controlplane/translate": {m + "internal/clock"}, m + "internal/clock": {"os/exec"}}, false},
		{"pure packages have no effects", "what another module imports is its own affair", arch.Graph{
			m + "config": {"istio.io/api/networking/v1"}, "istio.io/api/networking/v1": {"google.golang.org/grpc"}}, true},
		{"pure packages have no effects", "another package may have effects", arch.Graph{m + "proxy": {"net/http"}}, true},

		{"the federation reads no API objects", "a part", arch.Graph{m + "federation/join": {m + "config"}}, false},
		{"the federation reads no API objects", "compiled rules", arch.Graph{m + "federation": {m + "rule"}}, true},

		{"wiring is the last to know", "a part", arch.Graph{m + "proxy/health": {m + "proxy"}}, false},
		{"wiring is the last to know", "a program", arch.Graph{m + "cmd/isthmus-controlplane": {m + "controlplane"}}, true},

		{"the admin API stands above what it serves", "a part", arch.Graph{m + "controlplane/machines": {m + "controlplane/admin"}}, false},

		{"test helpers are for tests", "a package", arch.Graph{m + "controlplane": {m + "trust/spire/spiretest"}}, false},
		{"test helpers are for tests", "a test kit", arch.Graph{m + "test/kit/meshtest": {m + "trust/spire/spiretest"}}, true},

		{"trust stands alone", "another package", arch.Graph{m + "trust/ca": {m + "federation/document"}}, false},
		{"trust stands alone", "mesh, api, itself", arch.Graph{m + "trust/ca": {m + "mesh", m + "api/peer/documentpb", m + "trust/store"}}, true},

		{"isthmus-proxy is small", "through another module", arch.Graph{
			m + "cmd/isthmus-proxy": {"example.com/x"}, "example.com/x": {"k8s.io/client-go/rest"}}, false},
		{"isthmus-proxy is small", "an agent gets its certificates from the control plane, whichever CA signs them", arch.Graph{
			m + "cmd/isthmus-proxy": {m + "trust/spire"}, m + "trust/spire": {"github.com/spiffe/spire-api-sdk/proto/spire/api/types"}}, false},
		{"isthmus-proxy is small", "the etcd client is not the server", arch.Graph{m + "cmd/isthmus-proxy": {"go.etcd.io/etcd/api/v3"}}, true},

		{"only the control plane links the Vault client", "the CLI", arch.Graph{m + "cmd/isthmus": {"github.com/hashicorp/vault/api"}}, false},

		{"only the platforms know a registry", "who writes objects", arch.Graph{m + "controlplane/admin": {m + "discovery/etcd"}}, false},
		{"only the platforms know a registry", "the wiring", arch.Graph{m + "controlplane": {m + "discovery/etcd"}}, true},

		{"only the wiring chooses a platform", "a part", arch.Graph{m + "controlplane/admin": {m + "controlplane/platform/kubernetes"}}, false},
		{"only the wiring chooses a platform", "the wiring", arch.Graph{m + "controlplane": {m + "controlplane/platform/kubernetes"}}, true},

		{"Kubernetes types stop at the edge", "anywhere else", arch.Graph{m + "controlplane/translate": {"istio.io/api/networking/v1"}}, false},
		{"Kubernetes types stop at the edge", "where they are read", arch.Graph{m + "config": {"k8s.io/api/core/v1"}}, true},

		{"wire messages carry no machinery", "gRPC", arch.Graph{m + "api/adminpb": {"google.golang.org/grpc"}}, false},
		{"wire messages carry no machinery", "our own types", arch.Graph{m + "api/adminpb": {m + "mesh"}}, false},
		{"wire messages carry no machinery", "stubs", arch.Graph{m + "api/rpc/adminrpc": {"google.golang.org/grpc", m + "api/adminpb"}}, true},

		{"no import runs up", "to a test kit", arch.Graph{m + "cmd/isthmus": {m + "test/kit/meshtest"}}, false},
		{"no import runs up", "from plumbing to the vocabulary", arch.Graph{m + "internal/terminal": {m + "mesh"}}, false},
		{"no import runs up", "within a directory", arch.Graph{m + "cli/route": {m + "cli/command"}}, true},
		{"no import runs up", "to the room above", arch.Graph{m + "proxy": {m + "controlplane/proxies/xdsserver"}}, false},
		{"no import runs up", "to the room beside", arch.Graph{m + "federation/streams": {m + "discovery/etcd"}}, false},
		{"no import runs up", "a room without a place", arch.Graph{m + "nowhere/chart": {m + "mesh"}}, false},
		{"no import runs up", "into a room without a place", arch.Graph{m + "controlplane": {m + "nowhere/chart"}}, false},
		{"no import runs up", "down, past rooms between", arch.Graph{m + "demo/host": {m + "internal/exit", m + "internal/hint"}}, true},
		{"no import runs up", "from a helper to the domain", arch.Graph{m + "internal/terminal": {m + "rule"}}, false},
		{"no import runs up", "the standard library and other modules", arch.Graph{m + "nowhere/chart": {"fmt", "example.com/x"}}, true},
	}
	broken := map[string]bool{}
	for _, test := range tests {
		t.Run(test.rule+"/"+test.why, func(t *testing.T) {
			got := ruleNamed(t, test.rule).Check(test.graph)
			if test.allowed && len(got) > 0 {
				t.Errorf("refused what is allowed:\n%s", strings.Join(got, "\n"))
			}
			if !test.allowed && len(got) != 1 {
				t.Errorf("got %d messages, want 1:\n%s", len(got), strings.Join(got, "\n"))
			}
			if !test.allowed && len(got) == 1 && !strings.Contains(got[0], ruleNamed(t, test.rule).Reason) {
				t.Errorf("the message does not give the reason: %s", got[0])
			}
		})
		broken[test.rule] = broken[test.rule] || !test.allowed
	}
	for _, rule := range arch.Rules {
		if !broken[rule.Name] {
			t.Errorf("no case here breaks the rule %q", rule.Name)
		}
	}
	for _, pure := range arch.Pure {
		graph := arch.Graph{m + strings.TrimSuffix(pure, "/..."): {"os/exec"}}
		if len(ruleNamed(t, "pure packages have no effects").Check(graph)) != 1 {
			t.Errorf("%s may import os/exec", pure)
		}
	}
}

func ruleNamed(t *testing.T, name string) arch.Rule {
	t.Helper()
	for _, rule := range arch.Rules {
		if rule.Name == name {
			return rule
		}
	}
	t.Fatalf("no rule is called %q", name)
	return arch.Rule{}
}

func TestSourceBites(t *testing.T) {
	long := "// Package a is long.\npackage a\n" + strings.Repeat("\n", arch.MaxFileLines)
	function := "// Package a has a long function.\npackage a\n\nfunc f() {\n" + strings.Repeat("\n", arch.MaxFunctionLines) + "}\n"
	tests := []struct {
		why   string
		files map[string]string
		want  string // part of the one message; empty: none
	}{
		{"a good package", map[string]string{"a/a.go": "// Package a is good. TODO(#12): better.\npackage a\n", "a/b.go": "package a\n"}, ""},
		{"no package comment", map[string]string{"a/a.go": "package a\n"}, "no package comment"},
		{"two package comments", map[string]string{"a/a.go": "// Package a.\npackage a\n", "a/b.go": "// Package a.\npackage a\n"}, "package comments in a.go, b.go"},
		{"a long file", map[string]string{"a/a.go": long}, "split it by noun"},
		{"a long function", map[string]string{"a/a.go": function}, "f has 82 lines"},
		{"a long test function is a table", map[string]string{"a/a_test.go": function}, ""},
		{"a vague name", map[string]string{"util/a.go": "// Package util.\npackage util\n"}, "says nothing"},
		{"a bare note", map[string]string{"a/a.go": "// Package a. TODO: better.\npackage a\n"}, "a:1: a note without its issue"},
		{"an init function", map[string]string{"a/a.go": "// Package a.\npackage a\n\nfunc init() {}\n"}, "init runs before main"},
		{"the umask of all", map[string]string{"a/a.go": "// Package a.\npackage a\n\nvar f = syscall.Umask\n"}, "every goroutine"},
		{"the umask of a thread", map[string]string{"demo/sandbox/a.go": "// Package sandbox.\npackage sandbox\n\nvar f = syscall.Umask\n"}, ""},
		{"a YAML parser", map[string]string{"a/a.go": "// Package a.\npackage a\n\nimport y \"sigs.k8s.io/yaml\"\n\nvar f = y.Unmarshal\n"}, "use internal/yamlstream"},
		{"a YAML encoder", map[string]string{"a/a.go": "// Package a.\npackage a\n\nimport \"go.yaml.in/yaml/v3\"\n\nvar f = yaml.Marshal\n"}, ""},
		{"generated code is not ours", map[string]string{"a/a.pb.go": "// Code generated by x. DO NOT EDIT.\n\npackage a\n" + strings.Repeat("\n", 700)}, ""},
		{"another module", map[string]string{"a/go.mod": "module x\n", "a/a.go": "package a\n"}, ""},
		{"test data", map[string]string{"a/testdata/a.go": "package a\n"}, ""},
	}
	for _, test := range tests {
		t.Run(test.why, func(t *testing.T) {
			fsys := fstest.MapFS{}
			for name, text := range test.files {
				fsys[name] = &fstest.MapFile{Data: []byte(text)}
			}
			got, err := arch.Source(fsys)
			if err != nil {
				t.Fatal(err)
			}
			if test.want == "" && len(got) > 0 || test.want != "" && (len(got) != 1 || !strings.Contains(strings.Replace(got[0], "a/a.go", "a", 1), test.want)) {
				t.Errorf("got %q\nwant one message with %q", got, test.want)
			}
		})
	}
}
