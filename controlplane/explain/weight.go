package explain

import (
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

// weigh is a VirtualService with the weights that changes give its subsets, as [config.Weigh].
func weigh(name mesh.ObjectName, objects map[mesh.ObjectName]config.Object, changes []Change) ([]mesh.Update, error) {
	o, ok := objects[name]
	if !ok {
		return nil, absent(name.String(), "'isthmus get virtualservice -A' lists this cluster's VirtualServices; change an imported one in its own cluster")
	}
	weights := map[string]uint32{}
	for _, c := range changes {
		if c.Kind == Weight && c.A == name.Namespace && c.B == name.Name {
			weights[c.Subset] = c.W
		}
	}
	var err error
	if o.JSON, err = config.Weigh(o.JSON, weights); err != nil {
		return nil, err
	}
	return []mesh.Update{updateOf(o)}, nil
}
