package history

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

func objectOf(s *world.Snapshot, name mesh.ObjectName) (o *rule.Object) {
	if value := s.Objects.At(name); value != nil {
		o, _ = (*value).(*rule.Object)
	}
	return o
}

func sourceOf(s *world.Snapshot, name mesh.ObjectName) []byte {
	if o := objectOf(s, name); o != nil {
		return o.Source
	}
	return nil
}

func podsOf(s *world.Snapshot, service mesh.ServiceName) []*mesh.Workload {
	if backends := s.Backends.At(service); backends != nil {
		return backends.Instances
	}
	return nil
}

// routesOf returns the routes and DestinationRules for either host of a service.
func routesOf(s *world.Snapshot, service mesh.ServiceName) map[mesh.ObjectName]bool {
	out := map[mesh.ObjectName]bool{}
	for _, host := range []mesh.Host{service.LocalHost(), service.ClusterSetHost()} {
		set := s.Rules.At(host)
		if set == nil {
			continue
		}
		for _, w := range set.Traffic {
			out[w.Rule.Object] = true
			for _, delegate := range w.Rule.Delegates {
				out[delegate] = true
			}
		}
		for _, w := range set.Policies {
			out[w.Rule.Object] = true
		}
	}
	return out
}

// policiesOf returns the security policies that are in effect for any pod of a service.
func policiesOf(s *world.Snapshot, name mesh.ServiceName) map[mesh.ObjectName]bool {
	out, service := map[mesh.ObjectName]bool{}, s.Services.At(name)
	for _, pod := range podsOf(s, name) {
		if pod.Bare || service == nil {
			continue
		}
		guard := build.Guard(s, pod)
		for _, policy := range guard.Said {
			out[policy.Object] = true
		}
		for _, port := range service.Ports {
			if _, origin := guard.Mode(service.TargetPortAt(pod, port)); origin.Object.Name != "" {
				out[origin.Object] = true
			}
		}
	}
	return out
}

// routesHash covers the service's own namespace. The routes of other namespaces belong to their clients.
func routesHash(s *world.Snapshot, service mesh.ServiceName) uint32 {
	specs := map[string]bool{}
	for name := range routesOf(s, service) {
		if name.Namespace == service.Namespace {
			specs[specOf(s, name)] = true
		}
	}
	return hash(specs)
}

// policiesHash omits PeerAuthentications, whose effect modesHash covers. It is 0 without pods, because policies select pods.
func policiesHash(s *world.Snapshot, service mesh.ServiceName) uint32 {
	if len(podsOf(s, service)) == 0 {
		return 0
	}
	specs := map[string]bool{}
	for name := range policiesOf(s, service) {
		if o := objectOf(s, name); o != nil && o.Access != nil && o.Access.TLS == nil {
			specs[specOf(s, name)] = true
		}
	}
	return hash(specs)
}

// modesHash covers the mTLS modes that are in effect, whichever objects set them. It is 0 without pods.
func modesHash(s *world.Snapshot, name mesh.ServiceName) uint32 {
	service, pods := s.Services.At(name), podsOf(s, name)
	if service == nil || len(pods) == 0 {
		return 0
	}
	modes := map[string]bool{}
	for _, pod := range pods {
		guard := build.Guard(s, pod)
		for _, port := range service.Ports {
			mode, _ := guard.Mode(service.TargetPortAt(pod, port))
			if pod.Bare {
				mode = "none"
			}
			modes[fmt.Sprintf("%d %s", port.Number, mode)] = true
		}
	}
	return hash(modes)
}

// specOf returns what decides an object's effect. Its name and the metadata of deployment tools may differ between clusters.
func specOf(s *world.Snapshot, name mesh.ObjectName) string {
	var o struct {
		Metadata struct {
			Annotations map[string]string `json:"annotations"`
		} `json:"metadata"`
		Spec any `json:"spec"`
	}
	source := sourceOf(s, name)
	if json.Unmarshal(source, &o) != nil {
		return string(source)
	}
	maps.DeleteFunc(o.Metadata.Annotations, func(key, _ string) bool {
		domain, _, _ := strings.Cut(key, "/")
		return !strings.HasSuffix(domain, "istio.io") && !strings.HasSuffix(domain, "isthmus.dev")
	})
	return fmt.Sprintf("%s %q %#v", name.Kind, o.Metadata.Annotations, o.Spec) // fmt sorts the keys of maps
}

// hash is never 0. Its 24 bits are too few to single out a secret header value among many guesses.
// Members compare these values, so a release that changes their input makes equal configurations look different.
func hash(texts map[string]bool) uint32 {
	sum := sha256.Sum256([]byte(strings.Join(slices.Sorted(maps.Keys(texts)), "\n")))
	return binary.BigEndian.Uint32(sum[:])>>8 + 1
}
