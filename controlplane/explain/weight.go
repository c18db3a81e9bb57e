package explain

import (
	"fmt"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/draft"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// weigh applies all weights of changes that are for the route of c, see [draft.Weigh]. It also updates objects.
func (c Change) weigh(objects map[mesh.ObjectName]config.Object, changes []Change) ([]mesh.Update, error) {
	weights := map[string]uint32{}
	for _, other := range changes {
		if other.Kind == Weight && other.A == c.A && other.B == c.B && other.Route == c.Route {
			weights[other.Subset] = other.W
		}
	}
	for _, name := range Objects([]Change{c}) {
		if o, ok := objects[name]; ok {
			d, err := draft.Weigh(&adminpb.Object{Kind: name.Kind, Namespace: c.A, Name: c.B, Json: o.JSON}, c.Route, weights)
			if err != nil {
				return nil, hint.Wrap(err, strings.ReplaceAll(hint.Of(err), "--route ", fmt.Sprintf("weight:%s/%s/", c.A, c.B)))
			}
			o.JSON = d.Next
			objects[name] = o
			return []mesh.Update{updateOf(o)}, nil
		}
	}
	return nil, absent(fmt.Sprintf("VirtualService or Gateway API route %s/%s", c.A, c.B),
		"'isthmus route list' shows the routes; change an imported one in its own cluster")
}
