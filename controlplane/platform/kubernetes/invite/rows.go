package invite

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	strictjson "sigs.k8s.io/json"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
)

// maxRows keeps one entry for each row within the half of the audit log that a checkpoint retains.
const maxRows = 1000

// row is an element of federation.invite.
type row struct {
	Name       mesh.ClusterName `json:"name"`
	Namespaces []string         `json:"namespaces"`
	Region     string           `json:"region"`
	Hubs       []string         `json:"hubs"`

	// problem is why the row has no effect, or not the intended one.
	problem error
}

// parseRows reads the list. An invalid row is no error, but has a problem.
func parseRows(text string) ([]*row, error) {
	var items []json.RawMessage
	if err := json.Unmarshal([]byte(cmp.Or(text, "[]")), &items); err != nil {
		return nil, hint.Wrap(fmt.Errorf("ConfigMap %s holds no JSON list: %w", configMap, err), "apply the chart again")
	}
	if len(items) > maxRows {
		return nil, hint.Wrap(fmt.Errorf("the list has %d rows (limit %d)", len(items), maxRows), "remove the rows of clusters that have joined")
	}
	rows, count := make([]*row, len(items)), map[mesh.ClusterName]int{}
	for i, item := range items {
		r := &row{}
		r.problem = r.read(item)
		rows[i] = r
		count[r.Name]++
	}
	for _, r := range rows {
		if r.problem == nil && count[r.Name] > 1 { // neither row wins, because they may grant different namespaces
			r.problem = hint.Wrap(errors.New("duplicate name"), "keep one row for each cluster")
		}
	}
	return rows, nil
}

func (r *row) read(item []byte) error {
	const form = "write a row as {name: NAME, namespaces: [NAMESPACE], region: REGION, hubs: [HUB]}, with numbers in quotes"
	unknown, err := strictjson.UnmarshalStrict(item, r)
	switch {
	case err != nil:
		return hint.Wrap(fmt.Errorf("a value has the wrong type in %.120s", item), form)
	case len(unknown) > 0:
		return hint.Wrap(fmt.Errorf("%.80s", unknown[0].Error()), form+"; a token always admits one new cluster, once")
	case strings.ContainsAny(string(r.Name), "*?"):
		return hint.Wrap(errors.New("a name cannot be a wildcard"), "add a row for each cluster")
	}
	return hint.Wrap(cmp.Or(r.Name.Validate(), document.CheckNamespaces(r.Namespaces), document.CheckRegion(r.Region)), "correct the row")
}

// compareWith returns how the row differs from the member that it names. A row without a region or hubs leaves them to the member.
func (r *row) compareWith(m *mesh.Member) error {
	const never = "a row never changes a member: correct or remove it"
	switch hubs := tunnels.Hubs(m.Via); {
	case !sameSet(r.Namespaces, m.Namespaces):
		return hint.Wrap(fmt.Errorf("it is already a member, with the namespaces %q", m.Namespaces), never+", or use isthmus cluster grant")
	case r.Region != "" && r.Region != m.Region:
		return hint.Wrap(fmt.Errorf("it is already a member, in the region %q", m.Region), never)
	case len(r.Hubs) > 0 && !sameSet(r.Hubs, hubs):
		return hint.Wrap(fmt.Errorf("it is already a member, with the hubs %q", hubs), never+", or set gateway.via in that cluster")
	}
	return nil
}

func sameSet(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}
