// Package clientname parses the name of a client, and finds the pods that it selects. Every command and page that accepts a client
// uses it, so that a spelling means the same everywhere.
package clientname

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Syntax lists the spellings of a client in the mesh, for help texts and errors.
const Syntax = "[TYPE/]NAME[.NAMESPACE][@CLUSTER] or NAMESPACE/NAME[@CLUSTER]"

// Kind is where a client is.
type Kind int

// The values of Kind.
const (
	InMesh    Kind = iota // a workload
	External              // "outside" or an IP address: it enters through an ingress gateway
	Plaintext             // "-": it connects to a workload without a mesh identity
)

// Type is what a name is the name of. The empty Type is any.
type Type string

// The values of Type.
const (
	Pod      Type = "pod"
	Service  Type = "service"
	Workload Type = "workload" // its name in metrics, such as a Deployment's
	App      Type = "app"
	Account  Type = "serviceaccount"
)

// types are the spellings of TYPE in the singular, as in kubectl.
var types = map[string]Type{
	"pod": Pod, "service": Service, "svc": Service, "serviceaccount": Account,
	"workload": Workload, "deploy": Workload, "deployment": Workload,
	"sts": Workload, "statefulset": Workload, "ds": Workload, "daemonset": Workload,
}

// TypeOf returns the type that a word names in the singular or the plural, or "".
func TypeOf(word string) Type {
	word = strings.ToLower(word)
	return cmp.Or(types[word], types[strings.TrimSuffix(word, "s")])
}

// Name is one reading of a client's name.
type Name struct {
	Type      Type
	Namespace string // empty: any
	Name      string
}

// Client is a parsed name.
type Client struct {
	Kind    Kind
	Address netip.Addr       // of an External client, if it was given
	Cluster mesh.ClusterName // empty: not given
	// Names are the readings of an InMesh client, at least one. There can be several, because a name can contain dots and a
	// namespace can be named like a type. Readings that take a namespace from the text come first.
	Names []Name
}

// Parse reads a client. namespace applies if the text has none.
func Parse(text, namespace string) (Client, error) {
	if address, err := netip.ParseAddr(text); err == nil || text == "outside" {
		return Client{Kind: External, Address: address}, nil
	}
	if text == "-" {
		return Client{Kind: Plaintext}, nil
	}
	who, cluster, located := strings.Cut(text, "@")
	if !located && strings.Count(who, "/") == 2 { // CLUSTER/NAMESPACE/NAME, as tables print it
		cluster, who, located = strings.Cut(who, "/")
	}
	prefix, name, prefixed := strings.Cut(who, "/")
	if !prefixed {
		prefix, name = "", who
	}
	if name == "" || prefixed && prefix == "" || located && cluster == "" || strings.ContainsAny(name+cluster, "/@ ") {
		return Client{}, fmt.Errorf("%q does not name a client; use %s", text, Syntax)
	}
	c, of := Client{Cluster: mesh.ClusterName(cluster)}, TypeOf(prefix)
	dot := strings.LastIndexByte(name, '.')
	if prefixed && (of == "" || of != Account && dot < 0) {
		c.Names = append(c.Names, Name{Namespace: prefix, Name: name})
	}
	if prefixed && of == "" {
		return c, nil
	}
	if service, _, ok := mesh.ParseHost(mesh.Host(name)); ok {
		c.Names = append(c.Names, Name{Service, service.Namespace, service.Name})
	} else if dot > 0 && dot < len(name)-1 {
		c.Names = append(c.Names, Name{of, name[dot+1:], name[:dot]})
	}
	c.Names = append(c.Names, Name{of, namespace, name})
	return c, nil
}

// Likely returns the reading to use where no list of pods can decide: TYPE/NAME rather than a namespace, and a name with several dots
// as a host.
func (c Client) Likely() Name {
	last := c.Names[len(c.Names)-1]
	if strings.Count(last.Name, ".") == 1 {
		return c.Names[0]
	}
	return last
}

// Instance has the names of one pod or WorkloadEntry.
type Instance struct {
	Namespace, Pod, Workload, App, Account string
	Services                               []string
}

// InstanceOf returns the names of a workload. serving is nil if no Service selects it.
func InstanceOf(w *mesh.Workload, serving *mesh.Serving) Instance {
	party := traffic.Of("", w)
	i := Instance{
		Namespace: w.Name.Namespace, Pod: w.Name.Name, Workload: party.Workload,
		App: cmp.Or(w.Labels["app"], party.App), Account: w.ServiceAccount,
	}
	if serving != nil {
		for _, s := range serving.Services {
			if s.Outside == nil && s.Name.Namespace == i.Namespace {
				i.Services = append(i.Services, s.Name.Name)
			}
		}
	}
	return i
}

func (i *Instance) has(of Type, name string) bool {
	switch of {
	case Pod:
		return i.Pod == name
	case Service:
		return slices.Contains(i.Services, name)
	case Workload:
		return i.Workload == name
	case App:
		return i.App == name
	}
	return i.Account == name
}

// Select returns the instances of the first reading that has any, sorted by name. Without a type, a name is tried as that of a pod, a
// Service, an app label, a workload and a service account, in this order.
func Select(all []Instance, names ...Name) []Instance {
	for _, n := range names {
		for _, of := range []Type{Pod, Service, App, Workload, Account} {
			var found []Instance
			for _, i := range all {
				if cmp.Or(n.Type, of) == of && cmp.Or(n.Namespace, i.Namespace) == i.Namespace && i.has(of, n.Name) {
					found = append(found, i)
				}
			}
			if len(found) > 0 {
				slices.SortFunc(found, func(a, b Instance) int {
					return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Pod, b.Pod))
				})
				return found
			}
		}
	}
	return nil
}
