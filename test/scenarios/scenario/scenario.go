// Package scenario describes a mesh, its rules, its traffic and a sequence of events as plain data. It draws such
// scenarios from a seed, renders their rules as manifests, and reduces one that fails.
package scenario

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	yamlv3 "go.yaml.in/yaml/v3"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/test/kit/loadgen"
)

// The demo's clusters, in the order in which it adds them. East is the first authority, and has the ingress gateway.
const (
	East  = "east"
	West  = "west"
	North = "north"
)

// Region returns a cluster's region.
func Region(cluster string) string {
	if cluster == West {
		return "us"
	}
	return "eu"
}

// SecondZone is in East, the only cluster with two zones.
const SecondZone = "eu-b"

// Federation is the demo's trust domain suffix.
const Federation = "demo.isthmus.internal"

// Scenario is everything that one run does.
type Scenario struct {
	Clusters int `json:"clusters"`
	// Older is a cluster whose control plane and proxies are of the previous release.
	Older string `json:"older,omitempty"`
	// Sparse makes the clusters work as in a large federation, with idle members.
	Sparse   bool      `json:"sparse,omitempty"`
	Services []Service `json:"services"`
	Pods     []Pod     `json:"pods"`
	Rules    []Rule    `json:"rules,omitempty"`
	Flows    []Flow    `json:"flows"`
	Events   []Event   `json:"events,omitempty"`
}

// Service exists, and is exported, in each of its clusters. It has the four ports of a loadgen.Responder.
type Service struct {
	Name      string   `json:"name"`
	Namespace string   `json:"namespace"`
	Clusters  []string `json:"clusters"`
	// Undeclared lists the ports whose names imply no protocol.
	Undeclared []int `json:"undeclared,omitempty"`
}

// Name is one of the host names of a service.
type Name string

// The names. A ServiceEntry defines Entry for the pods of its own cluster.
const (
	Clusterset Name = ""
	Local      Name = "local"
	Entry      Name = "entry"
)

// Host returns a host name of the service.
func (s Service) Host(n Name) string {
	switch n {
	case Local:
		return s.Name + "." + s.Namespace + ".svc.cluster.local"
	case Entry:
		return s.Name + ".entry.example"
	}
	return s.Name + "." + s.Namespace + ".svc.clusterset.local"
}

// IngressHost returns the name under which the ingress gateway offers a port of a service.
func IngressHost(service string, port int) string {
	return fmt.Sprintf("%s-%d.ingress.example", service, port)
}

// Pod is a replica of a service, or a caller if it has no service. Its name is also its service account.
type Pod struct {
	Name      string `json:"name"`
	Cluster   string `json:"cluster"`
	Namespace string `json:"namespace"`
	Service   string `json:"service,omitempty"`
	Version   string `json:"version,omitempty"`
	// Zone is SecondZone, or empty for the cluster's first.
	Zone string `json:"zone,omitempty"`
	// NoProbe leaves the pod ready whatever its application does.
	NoProbe bool `json:"noProbe,omitempty"`
}

// The callers that are not pods. Plaintext has no sidecar, and calls a pod's address from that pod's node.
const (
	Ingress   = "ingress"
	Plaintext = "plaintext"
)

// Token is the JWT that a flow presents.
type Token string

// The tokens.
const (
	NoToken     Token = ""
	ValidToken  Token = "valid"
	ForgedToken Token = "forged"
)

// Flow is a stream of similar calls, which lasts for the whole scenario.
type Flow struct {
	Name string `json:"name"`
	// From is a pod, Ingress or Plaintext. To is a service, or a pod for Plaintext.
	From string       `json:"from"`
	To   string       `json:"to"`
	By   Name         `json:"by,omitempty"`
	Port int          `json:"port"`
	Kind loadgen.Kind `json:"kind"`
	// Marked calls have the path and the header that rules can match.
	Marked bool  `json:"marked,omitempty"`
	Token  Token `json:"token,omitempty"`
	// Sessions adds calls that stay open across events. It needs a Kind other than GET, POST and send.
	Sessions bool `json:"sessions,omitempty"`
	// The other fields are those of loadgen.Call.
	Bytes   int  `json:"bytes,omitempty"`
	WorkMs  int  `json:"workMs,omitempty"`
	PauseMs int  `json:"pauseMs,omitempty"`
	Fail    bool `json:"fail,omitempty"`
	Drop    bool `json:"drop,omitempty"`
	Abrupt  bool `json:"abrupt,omitempty"`
	Slow    bool `json:"slow,omitempty"`
	Reuse   bool `json:"reuse,omitempty"`
}

// What rules can match in a call, and what they change.
const (
	MarkedPath    = "/marked"
	MarkedHeader  = "x-marked"
	UserHeader    = "x-user"
	UserParameter = "user"
	RewrittenPath = "/rewritten"
	Tag           = "tagged"
)

// Path returns the path of the flow's requests, without the query.
func (f Flow) Path() string {
	switch {
	case !f.Kind.HTTP():
		return ""
	case f.Kind == loadgen.CallGRPC:
		return loadgen.GRPCPath
	case f.Marked:
		return MarkedPath
	}
	return "/plain"
}

// Pauses returns how long the client and the server of a call wait on purpose.
func (f Flow) Pauses() time.Duration {
	return time.Duration(f.WorkMs+f.PauseMs)*time.Millisecond + when(f.Slow, 2*loadgen.SlowTime)
}

// Doomed reports whether the application fails the flow's calls on purpose. Such a call is served if it reaches the application.
func (f Flow) Doomed() bool { return f.Fail || f.Drop }

// Interval returns the time between the flow's calls, whatever their responses do. Large calls are rarer.
func (f Flow) Interval() time.Duration { return 300 * time.Millisecond * time.Duration(1+f.Bytes>>19) }

// Post reports whether the flow's method is POST.
func (f Flow) Post() bool { return f.Kind == loadgen.CallPost || f.Kind == loadgen.CallGRPC }

// Action is what an event does.
type Action string

// The actions. Kill, Hang, Cut and Stall last until Restore.
const (
	Apply   Action = "apply" // adds or edits a rule
	Delete  Action = "delete"
	Add     Action = "add" // a pod
	Remove  Action = "remove"
	Kill    Action = "kill"
	Hang    Action = "hang"
	Restart Action = "restart"
	Cut     Action = "cut"   // a cluster's link
	Stall   Action = "stall" // several clients of a flow stop reading large responses
	Restore Action = "restore"
	Rotate  Action = "rotate"
	Rejoin  Action = "rejoin"
	Evict   Action = "evict"
	Drain   Action = "drain"
	Undrain Action = "undrain"
	// Move gives a cluster's gateway a new address. The old one is gone first.
	Move Action = "move"
	// Rebuild deletes the state of a cluster's control plane, except for its registry, and rejoins the cluster.
	Rebuild  Action = "rebuild"
	Transfer Action = "transfer" // the target becomes the authority
	// Try makes the event's neutral change, and then undoes it.
	Try Action = "try"
)

// Event is one step of a scenario.
type Event struct {
	Do     Action  `json:"do"`
	Target Target  `json:"target,omitempty"`
	Rule   *Rule   `json:"rule,omitempty"`
	Pod    *Pod    `json:"pod,omitempty"`
	Change Neutral `json:"change,omitempty"`
	// Early starts the event as soon as the previous one's command has returned, before the mesh has settled.
	Early bool `json:"early,omitempty"`
}

// Breaks reports whether the event starts a fault that lasts.
func (e Event) Breaks() bool { return e.Do == Kill || e.Do == Hang || e.Do == Cut }

func (e Event) String() string {
	switch {
	case e.Do == Try:
		return fmt.Sprintf("%s %s", e.Do, e.Change)
	case e.Rule != nil:
		return fmt.Sprintf("%s %s", e.Do, e.Rule)
	case e.Pod != nil:
		return fmt.Sprintf("%s %s/%s", e.Do, e.Pod.Cluster, e.Pod.Name)
	}
	return strings.TrimSpace(fmt.Sprintf("%s %s", e.Do, e.Target))
}

// Target is CLUSTER, CLUSTER/PART, CLUSTER/POD/PART or FLOW/readers.
type Target string

// The parts of a target.
const (
	ControlPlane = "controlplane"
	Gateway      = "gateway"
	Sidecar      = "sidecar"
	App          = "app"
	Readers      = "readers"
)

// Of returns a part of a cluster or flow.
func Of(owner, part string) Target { return Target(owner + "/" + part) }

// Part returns the pod's Sidecar or App.
func (p Pod) Part(part string) Target { return Of(p.Cluster+"/"+p.Name, part) }

// Split returns the target's cluster or flow, its pod and its part. The part is empty for a whole cluster.
func (t Target) Split() (owner, pod, part string) {
	owner, part, _ = strings.Cut(string(t), "/")
	if before, after, found := strings.Cut(part, "/"); found {
		pod, part = before, after
	}
	return owner, pod, part
}

// ClusterNames returns the scenario's clusters.
func (s *Scenario) ClusterNames() []string { return []string{East, West, North}[:s.Clusters] }

// Service returns the service with the name, or the zero value.
func (s *Scenario) Service(name string) Service {
	return find(s.Services, func(v Service) bool { return v.Name == name })
}

// Flow returns the flow with the name, or the zero value.
func (s *Scenario) Flow(name string) Flow {
	return find(s.Flows, func(f Flow) bool { return f.Name == name })
}

func find[T any](list []T, match func(T) bool) (found T) {
	if i := slices.IndexFunc(list, match); i >= 0 {
		return list[i]
	}
	return found
}

// Filter returns the elements that match, in a new slice.
func Filter[T any](list []T, match func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(v T) bool { return !match(v) })
}

// YAML returns the form that Load reads, with one line for each element of a list.
func (s *Scenario) YAML() string {
	text, err := json.Marshal(s) // keeps the order of the fields
	must(err)
	var document yamlv3.Node
	must(yamlv3.Unmarshal(text, &document))
	var restyle func(n *yamlv3.Node, depth int)
	restyle = func(n *yamlv3.Node, depth int) {
		n.Style = when(depth > 2 && n.Kind != yamlv3.ScalarNode, yamlv3.FlowStyle)
		for _, child := range n.Content {
			restyle(child, depth+1)
		}
	}
	restyle(&document, 0)
	text, err = yamlv3.Marshal(&document)
	must(err)
	return strings.ReplaceAll(string(text), "\n    - ", "\n- ")
}

// must is for encoding strings, numbers, lists and maps, which cannot fail.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

// Load reads a scenario, and verifies that each of its events is possible at its turn.
func Load(file string) (*Scenario, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	s := new(Scenario)
	if err := yaml.UnmarshalStrict(text, s); err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	if s.Clusters < 1 || s.Clusters > 3 {
		return nil, fmt.Errorf("read %s: clusters is %d, want 1 to 3", file, s.Clusters)
	}
	if s.Older != "" && !slices.Contains(s.ClusterNames(), s.Older) {
		return nil, fmt.Errorf("read %s: older is %q, want one of %v", file, s.Older, s.ClusterNames())
	}
	state := s.Start()
	for i, e := range s.Events {
		if !state.Allows(e) {
			return nil, fmt.Errorf("read %s: event %d, %s, is not possible at that point", file, i+1, e)
		}
		state = state.After(e)
	}
	return s, nil
}
