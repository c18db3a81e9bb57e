package forecast

import (
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/mesh"
)

// pods counts, by cluster, the pods of a headless Service that the workload can reach. It is empty for any other host.
func (c call) pods(m explain.Mesh) load {
	out := load{}
	name, _, _ := mesh.ParseHost(c.host)
	if s, i := m.Snapshot.Services.At(name), m.Snapshot.Imports.At(name); (s == nil || !s.Headless) && (i == nil || !i.Resolution.Headless) {
		return out
	}
	questions := c.questions(m)
	if len(questions) == 0 {
		return out
	}
	answer, err := explain.Explain(m, questions[0])
	if err != nil || !answer.Chosen {
		return out
	}
	for _, s := range answer.Shares {
		for _, e := range s.Endpoints {
			if s.Cluster != "" && e.Excluded == "" {
				out[s.Cluster]++
			}
		}
	}
	return out
}

// withoutFailover returns what remains of a load whose clients choose their pods. Metrics do not name the pod, so the pods of
// a cluster are assumed to get equal parts.
func withoutFailover(now, podsBefore, podsAfter load) load {
	next := load{}
	for cluster, part := range now {
		kept := part
		if podsAfter[cluster] < podsBefore[cluster] {
			kept *= podsAfter[cluster] / podsBefore[cluster]
			next[""] += part - kept
		}
		next[cluster] += kept
	}
	return next
}
