package kube

import (
	"hash/maphash"
	"maps"

	"isthmus.dev/isthmus/mesh"
)

// maxShared bounds each table of a shared. A full one begins anew, which is how it forgets what nobody has any more.
const maxShared = 1 << 13

// shared keeps once what many pods say alike: those of one Deployment differ in hardly more than name and address. Nobody changes what it gives.
type shared struct {
	words  map[string]string
	labels map[uint64]map[string]string
	ports  map[uint64]map[string]uint32
}

// once is the first value that came with a key.
func once[K comparable, V any](table *map[K]V, key K, value V) V {
	if first, ok := (*table)[key]; ok {
		return first
	}
	if *table == nil || len(*table) == maxShared {
		*table = map[K]V{}
	}
	(*table)[key] = value
	return value
}

var sharedSeed = maphash.MakeSeed()

// alike is a map that is equal to m.
func alike[V comparable](table *map[uint64]map[string]V, m map[string]V) map[string]V {
	var sum uint64
	for key, value := range m {
		sum += maphash.String(sharedSeed, key) * (maphash.Comparable(sharedSeed, value) | 1)
	}
	if first := once(table, sum, m); len(m) > 0 && maps.Equal(first, m) {
		return first
	}
	return m
}

func (s *shared) word(w string) string { return once(&s.words, w, w) }

func (s *shared) workload(w *mesh.Workload) {
	w.Name.Namespace, w.ServiceAccount = s.word(w.Name.Namespace), s.word(w.ServiceAccount)
	w.Node = s.word(w.Node)
	w.Labels, w.Ports = alike(&s.labels, w.Labels), alike(&s.ports, w.Ports)
}

func (s *shared) endpoints(all []mesh.Listed) []mesh.Listed {
	for i := range all {
		all[i].Zone, all[i].Workload.Namespace = s.word(all[i].Zone), s.word(all[i].Workload.Namespace)
		all[i].Node = s.word(all[i].Node)
	}
	return all
}
