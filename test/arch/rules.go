package arch

import (
	"fmt"
	"slices"
	"strings"
)

// Pure lists the packages that only decide: no sockets, no processes, no servers. A decision that can be tested
// without any of them stays testable, and its argument can serve as its cache key.
var Pure = []string{
	"internal/immutable",
	"mesh", "mesh/settings", "mesh/tunnels",
	"xds", "xds/accesslog",
	"rule/...",
	"config", "config/draft",
	"trust/anchor", "trust/bundle", "trust/rotation",
	"federation/catalog", "federation/document", "federation/observe",
	"proxy/envoy/bootstrap", "proxy/telemetry/metrics",
	"controlplane/allocate", "controlplane/analyze", "controlplane/explain/...", "controlplane/inject", "controlplane/translate/...",
	"controlplane/world", "controlplane/world/attach", "controlplane/world/owners",
	"controlplane/telemetry", "controlplane/telemetry/event", "controlplane/telemetry/selfmetrics", "controlplane/telemetry/stat",
	"controlplane/telemetry/trace",
	"dashboard/view",
	"demo/story/meter", "demo/topology",
}

// Layers are the top-level directories. Each imports only from the lines below its own.
var Layers = [][]string{
	{"cmd", "test", "hack"},
	{"cli"},
	{"demo"},
	{"controlplane", "dashboard"},
	{"federation", "discovery", "proxy"},
	{"config", "trust", "deploy"},
	{"rule"},
	{"xds"},
	{"api"},
	{"mesh"},
	{"internal"},
}

// wiring lists the packages that connect the packages below them.
var wiring = []string{"cli", "controlplane", "federation", "proxy"}

// vocabulary is the part of mesh that every layer shares.
var vocabulary = []string{"mesh", "mesh/traffic", "mesh/denial", "mesh/ipstack"}

// effects is what a pure package may not import. Messages of go-control-plane share a package with their stubs, so
// that module is not in the list; gRPC itself is.
var effects = []string{
	"net/http/...", "os/exec", "google.golang.org/grpc/...", Module + "/api/rpc/...", "k8s.io/client-go/...",
	"istio.io/client-go/...", "sigs.k8s.io/controller-runtime/...", "sigs.k8s.io/mcs-api/pkg/client/...",
	"github.com/hashicorp/memberlist/...", "go.etcd.io/...",
}

// kubernetesTypes are configuration objects as their users write them.
var kubernetesTypes = []string{"k8s.io/...", "istio.io/...", "sigs.k8s.io/mcs-api/...", "sigs.k8s.io/gateway-api/..."}

// Rule says which imports the packages matching Subjects may not have.
type Rule struct {
	Name, Reason string
	Subjects     []string // patterns below the module, as in Graph.Own
	Except       []string // subjects to which the rule does not apply
	// Reach is how far the rule looks: Direct imports, what is reached through Own packages, or Everything linked in.
	Reach Reach
	// Forbidden reports whether the subject may not import the path (both full import paths).
	Forbidden func(subject, path string) bool
}

// Reach is how far a rule follows imports.
type Reach int

// The values of Reach.
const (
	Direct     Reach = iota // the package's own import statements
	Own                     // and those of our packages it reaches
	Everything              // and those of every module it reaches
)

// Rules are the import rules of the project.
var Rules = []Rule{
	{
		Name:      "mesh is the vocabulary",
		Reason:    "every package shares these types, so they may depend on nothing but the standard library",
		Subjects:  vocabulary,
		Reach:     Everything,
		Forbidden: func(_, path string) bool { return !isStandard(path) && !matchesAny(relative(path), vocabulary) },
	},
	{
		Name:      "pure packages have no effects",
		Reason:    "what only decides is tested with values alone and its argument is its cache key; act in a thin shell around it",
		Subjects:  Pure,
		Reach:     Own,
		Forbidden: func(_, path string) bool { return matchesAny(path, effects) },
	},
	{
		Name:      "the federation reads no API objects",
		Reason:    "it carries compiled rules, and is the same whichever API decides what is exported",
		Subjects:  []string{"federation/..."},
		Reach:     Own,
		Forbidden: own("config/..."),
	},
	{
		Name:     "trust stands alone",
		Reason:   "who audits keys and certificates must be able to read them without the rest",
		Subjects: []string{"trust/..."},
		Reach:    Own,
		Forbidden: func(_, path string) bool {
			return isOwn(path) && !matchesAny(relative(path), vocabulary) &&
				!matchesAny(relative(path), []string{
					"api/...", "trust/...", "mesh/health", "mesh/limits",
					"internal/atomicfile", "internal/backoff", "internal/hint", "internal/incluster", "internal/textfile",
				})
		},
	},
	{
		Name:     "isthmus-proxy is small",
		Reason:   "it runs beside every workload: no Kubernetes client, no etcd server and no client of SPIRE, not even through another module",
		Subjects: []string{"cmd/isthmus-proxy"},
		Reach:    Everything,
		Forbidden: func(_, path string) bool {
			return matchesAny(path, []string{"k8s.io/client-go/...", "go.etcd.io/etcd/server/...", "github.com/spiffe/spire-api-sdk/..."})
		},
	},
	{
		Name:      "only the control plane links the Vault client",
		Reason:    "no other program talks to Vault, and each would carry the client and its dependencies",
		Subjects:  []string{"cmd/isthmus", "cmd/isthmus-proxy"},
		Reach:     Everything,
		Forbidden: func(_, path string) bool { return matchesAny(path, []string{"github.com/hashicorp/vault/..."}) },
	},
	{
		Name:     "wiring is the last to know",
		Reason:   "a part gets what it needs through its Config, so that it can be read and tested alone",
		Subjects: []string{"..."},
		Reach:    Direct,
		Forbidden: func(subject, path string) bool {
			return matchesAny(relative(path), wiring) && matches(subject, path+"/...")
		},
	},
	{
		Name:      "the admin API stands above what it serves",
		Reason:    "it imports nearly every part, so a part that imported it could not be read alone",
		Subjects:  []string{"..."},
		Except:    []string{"controlplane"},
		Reach:     Direct,
		Forbidden: own("controlplane/admin"),
	},
	{
		Name:      "only the platforms know a registry",
		Reason:    "etcd and Kubernetes are two of them; who writes objects says what it needs of either in an interface of its own",
		Subjects:  []string{"..."},
		Except:    []string{"cmd/...", "cli/...", "controlplane", "controlplane/platform/kubernetes", "controlplane/platform/standalone", "discovery/...", "test/..."},
		Reach:     Direct,
		Forbidden: own("discovery/..."),
	},
	{
		Name:      "only the wiring chooses a platform",
		Reason:    "shared code uses the interface in controlplane/platform, and never asks where it runs",
		Subjects:  []string{"..."},
		Except:    []string{"controlplane"},
		Reach:     Direct,
		Forbidden: own("controlplane/platform/kubernetes", "controlplane/platform/standalone"),
	},
	{
		Name:     "test helpers are for tests",
		Reason:   "they stand in for real servers, and end tests; no program may link them",
		Subjects: []string{"..."},
		Except:   []string{"test/..."},
		Reach:    Direct,
		Forbidden: own(
			"trust/spire/spiretest", "proxy/proxytest", "federation/federationtest", "cli/clitest", "discovery/kube/apiserver/apiservertest",
		),
	},
	{
		Name:      "Kubernetes types stop at the edge",
		Reason:    "inside, a route is a mesh.Route whichever API defined it; one more API then touches one package",
		Subjects:  []string{"..."},
		Except:    []string{"config/...", "controlplane/inject/...", "controlplane/platform/kubernetes/...", "discovery/kube/...", "cli/inject", "cli/kube", "cli/kubelist"},
		Reach:     Direct,
		Forbidden: func(_, path string) bool { return matchesAny(path, kubernetesTypes) },
	},
	{
		Name:     "wire messages carry no machinery",
		Reason:   "pure packages read and write messages; only api/rpc may bring gRPC along",
		Subjects: []string{"api/..."},
		Except:   []string{"api/rpc/...", "api/adminjson"},
		Reach:    Own,
		Forbidden: func(_, path string) bool {
			return matches(path, "google.golang.org/grpc/...") || isOwn(path) && (!matches(relative(path), "api/...") || matches(relative(path), "api/rpc/..."))
		},
	},
	{
		Name:      "no import runs up",
		Reason:    "a layer is understood by what is below it (Layers); two that import each other can only be read, and changed, as one",
		Subjects:  []string{"..."},
		Reach:     Direct,
		Forbidden: up,
	},
}

// up reports whether an import runs up or sideways between layers, or from or to a directory that is in none.
func up(subject, path string) bool {
	if !isOwn(path) {
		return false
	}
	from, _, _ := strings.Cut(relative(subject), "/")
	to, _, _ := strings.Cut(relative(path), "/")
	return from != to && (layerOf(from) < 0 || layerOf(to) <= layerOf(from))
}

// layerOf counts from the top. It returns -1 for a directory that is in no layer.
func layerOf(directory string) int {
	return slices.IndexFunc(Layers, func(side []string) bool { return slices.Contains(side, directory) })
}

// own makes a Forbidden that matches packages of this module.
func own(patterns ...string) func(_, path string) bool {
	return func(_, path string) bool { return isOwn(path) && matchesAny(relative(path), patterns) }
}

// Check returns a message for every forbidden import: the chain that leads to it and the reason of the rule.
func (r Rule) Check(g Graph) []string {
	through := func(path string) bool {
		return r.Reach == Everything && !isStandard(path) || r.Reach == Own && isOwn(path)
	}
	var broken []string
	for _, subject := range g.Own(r.Subjects...) {
		if matchesAny(relative(subject), r.Except) {
			continue
		}
		for _, chain := range sortedChains(g.Reach(subject, through)) {
			target := chain[len(chain)-1]
			// A chain through another forbidden package is reported once, at that package.
			if !r.Forbidden(subject, target) || slices.ContainsFunc(chain[1:len(chain)-1], func(by string) bool { return r.Forbidden(subject, by) }) {
				continue
			}
			broken = append(broken, fmt.Sprintf("%s imports %s\n\trule: %s: %s\n\tby way of: %s",
				relative(subject), target, r.Name, r.Reason, strings.Join(chain, " → ")))
		}
	}
	return broken
}
