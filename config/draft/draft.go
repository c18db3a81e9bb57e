// Package draft is another text for an object of the registry, before it is applied: how it differs, who would get which part of the
// calls, and that nobody else has changed the object meanwhile. The command line and the dashboard change routes by it. It is pure: who uses it asks the control plane.
package draft

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/rogpeppe/go-internal/diff"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
)

// Draft is what an object is to become.
type Draft struct {
	// Old is the object as it was read. The draft is applied only if it is still that.
	Old *adminpb.Object
	// Next is the other text, JSON.
	Next []byte
	// Route is the one whose weights change, as it is now. It is zero for a rollback.
	Route Route
}

// Back puts an earlier version of an object in the place of the present one: that before it, or the one whose number is to. versions has
// the newest first. It also gives the number.
func Back(versions []*adminpb.Object, to int64) (Draft, int64, error) {
	i := 1
	if to != 0 {
		i = slices.IndexFunc(versions, func(o *adminpb.Object) bool { return o.GetVersion() == to })
	}
	if i < 0 || i >= len(versions) {
		if len(versions) == 0 {
			return Draft{}, 0, errors.New("no version of the resource is stored")
		}
		name := versions[0].GetName()
		return Draft{}, 0, hint.Wrap(hint.Code(fmt.Errorf("%s has no such earlier version", name), "no_such_version"), "list the stored versions: isthmus route history "+name)
	}
	return Draft{Old: versions[0], Next: versions[i].GetJson()}, versions[i].GetVersion(), nil
}

// Name is what findings and versions call an object: "Kind namespace/name".
func Name(o *adminpb.Object) string {
	return fmt.Sprintf("%s %s/%s", o.GetKind(), o.GetNamespace(), o.GetName())
}

// Request applies the draft, unless somebody has changed the object since it was read.
func (d Draft) Request(dryRun bool) *adminpb.ApplyRequest {
	name := Name(d.Old)
	return &adminpb.ApplyRequest{
		Files: []*adminpb.File{{Name: name, Yaml: d.Next}}, DefaultNamespace: d.Old.GetNamespace(), Expect: map[string]int64{name: d.Old.GetVersion()}, DryRun: dryRun,
	}
}

// Diff is what the draft changes, as a unified diff of YAML; empty: nothing.
func (d Draft) Diff() (string, error) {
	name := Name(d.Old)
	return Diff(name+" (now)", d.Old.GetJson(), name+" (then)", d.Next)
}

// Diff compares two objects (JSON) as YAML; none of them may be there.
func Diff(oldName string, old []byte, newName string, next []byte) (string, error) {
	var texts [2][]byte
	for i, raw := range [][]byte{old, next} {
		if len(raw) == 0 {
			continue
		}
		var err error
		if texts[i], err = yaml.JSONToYAML(raw); err != nil {
			return "", fmt.Errorf("read an object: %w", err)
		}
		texts[i] = bytes.TrimLeft(texts[i], "\n")
	}
	return string(diff.Diff(oldName, texts[0], newName, texts[1])), nil
}

// ParseWeights reads "v1=90,v2=10": all of 100, over subsets.
func ParseWeights(said string) (map[string]uint32, error) {
	weights, sum := map[string]uint32{}, uint64(0)
	for part := range strings.SplitSeq(said, ",") {
		subset, number, ok := strings.Cut(part, "=")
		w, err := strconv.ParseUint(number, 10, 32)
		if _, twice := weights[subset]; !ok || subset == "" || err != nil || twice {
			return nil, usage("%q is not SUBSET=W,… with an integer weight for each subset", said)
		}
		weights[subset] = uint32(w)
		sum += w
	}
	if sum != 100 {
		return nil, usage("the weights in %q add up to %d, but must add up to 100", said, sum)
	}
	return weights, nil
}

func usage(format string, args ...any) error {
	return hint.Code(fmt.Errorf(format, args...), "usage")
}

// Text is how people read weights: "v1 90, v2 10".
func Text(weights map[string]uint32) string {
	var out []string
	for _, subset := range slices.Sorted(maps.Keys(weights)) {
		out = append(out, fmt.Sprintf("%s %d", subset, weights[subset]))
	}
	return strings.Join(out, ", ")
}

// Preview is where requests of one route go, and where they would.
type Preview struct {
	From, Host string
	Gateway    bool   // From is a gateway, and the requests come from outside
	Request    string // the method and the path
	Shifts     []Shift
}

// Shift is the part of the calls that a zone gets, 0..1. An empty cluster is nobody. For a destination without a subset
// that is another Service than the called one, Subset is the name of that Service.
type Shift struct {
	Cluster, Zone, Subset string
	Now, Then             float64
}

// Change is the draft as something that would be otherwise.
func (d Draft) Change() *adminpb.ExplainChange {
	return &adminpb.ExplainChange{Text: "file:" + d.Old.GetName(), Yaml: d.Next}
}

// Shifts puts the shares of a host before and after a change beside each other: those of now first, in their order.
func Shifts(host string, now, then []*adminpb.ExplainShare) []Shift {
	out := []Shift{}
	for i, shares := range [][]*adminpb.ExplainShare{now, then} {
		for _, s := range shares {
			subset := s.GetSubset()
			if service := firstLabel(s.GetHost()); subset == "" && service != firstLabel(host) {
				subset = service
			}
			at := slices.IndexFunc(out, func(d Shift) bool {
				return d.Cluster == s.GetCluster() && d.Zone == s.GetZone() && d.Subset == subset
			})
			if at < 0 {
				at, out = len(out), append(out, Shift{Cluster: s.GetCluster(), Zone: s.GetZone(), Subset: subset})
			}
			if i == 0 {
				out[at].Now += s.GetPredicted()
			} else {
				out[at].Then += s.GetPredicted()
			}
		}
	}
	return out
}

func firstLabel(host string) string {
	label, _, _ := strings.Cut(host, ".")
	return label
}
