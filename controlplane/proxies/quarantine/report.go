package quarantine

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/untrusted"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds/xdsname"
)

const (
	// maxReason limits Envoy's error, in bytes.
	maxReason = 200
	// maxRejections limits the objects that one proxy can give a finding.
	maxRejections = 64
)

// Rejection is an object that a proxy has rejected. Replicas exchange it, so its fields keep their names.
type Rejection struct {
	Object
	// Effect describes what the proxy does instead. It is empty if the proxy still rejects the object's resource.
	Effect string
	// Reason is the proxy's error, which is untrusted.
	Reason string
}

func (o Object) String() string {
	if o.Exporter != "" {
		return fmt.Sprintf("%s of cluster %s", o.Name, o.Exporter)
	}
	return o.Name.String()
}

// Summary describes a proxy's rejections in one line; empty if there are none.
func Summary(all []Rejection) string {
	if len(all) == 0 {
		return ""
	}
	lines := make([]string, len(all))
	for i, r := range all {
		lines[i] = fmt.Sprintf("%s: %q", r.Object, r.Reason)
	}
	return hint.Several(lines, 3)
}

// reasonOf shortens Envoy's error. It omits a dump of the resource, which has the objects of other namespaces too.
func reasonOf(nack string) string {
	if _, constraint, found := strings.Cut(nack, "Proto constraint validation failed"); found {
		nack, _, _ = strings.Cut(constraint, "): ")
	} else if _, cause, found := strings.Cut(nack, xdsname.Probe+": "); found {
		nack = cause
	}
	return cmp.Or(strings.Clone(untrusted.Clip(strings.TrimSpace(nack), maxReason)), "no reason given")
}

// Rejections returns the objects that the proxy has rejected, sorted.
func (q *Quarantine) Rejections() []Rejection {
	var out []Rejection
	for _, entries := range q.entries {
		for _, e := range entries {
			for _, c := range e.culprits {
				out = append(out, Rejection{c.Object, c.effect, c.reason})
			}
			if e.rejected != e.served.Version || e.due || q.searches(e) {
				continue
			}
			for _, s := range e.suspects {
				if s.defines {
					out = append(out, Rejection{Object: s.Object, Reason: e.reason})
				}
			}
		}
	}
	slices.SortFunc(out, func(a, b Rejection) int {
		return cmp.Or(cmp.Compare(a.String(), b.String()), cmp.Compare(a.Effect, b.Effect), cmp.Compare(a.Reason, b.Reason))
	})
	out = slices.CompactFunc(out, func(a, b Rejection) bool { return a.Object == b.Object })
	return out[:min(len(out), maxRejections)]
}

// Findings returns one finding for each object that any proxy has rejected. They are warnings, because they rest on the
// word of a proxy, and other proxies may apply the object.
func Findings(byProxy map[string][]Rejection) map[mesh.ObjectName][]mesh.Finding {
	var first []Rejection
	proxies := map[Object][]string{}
	for _, proxy := range slices.Sorted(maps.Keys(byProxy)) {
		for _, r := range byProxy[proxy] {
			if proxies[r.Object] == nil {
				first = append(first, r)
			}
			proxies[r.Object] = append(proxies[r.Object], proxy)
		}
	}
	out := map[mesh.ObjectName][]mesh.Finding{}
	for _, r := range first {
		where := hint.Several(proxies[r.Object], 3)
		f := mesh.Finding{
			Code: mesh.CodeProxyRejected, Level: mesh.LevelWarning, Object: r.Name.String(), Path: "spec",
			Message: fmt.Sprintf("Envoy in %s rejected the object, so there %s: %q", where, r.Effect, r.Reason),
			Fix:     "correct what Envoy's error names, or delete the object",
		}
		if r.Effect == "" {
			f.Code = mesh.CodeResourceRejected
			f.Message = fmt.Sprintf("Envoy in %s rejected a listener or cluster that the object configures: %q", where, r.Reason)
		}
		if r.Exporter != "" {
			f.File = "exported by " + string(r.Exporter)
			f.Fix = "ask the operators of cluster " + string(r.Exporter) + " to change the object"
		}
		out[r.Name] = append(out[r.Name], f)
	}
	return out
}
