package world

import (
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// linked is what an object means together with those that it leaves rules to, and with the mesh's default exportTo.
func (f *folding) linked(value any) any {
	o, ok := value.(*rule.Object)
	if !ok {
		return value
	}
	if o = f.state.Mesh.Defaults().Apply(o); o.Traffic == nil || len(o.Traffic.Delegates) == 0 {
		return o
	}
	whole := *o
	whole.Traffic, _ = config.Delegated(o.Traffic, func(name mesh.ObjectName) *rule.Traffic {
		value, _ := f.objects.Get(name)
		return routing(value)
	})
	return &whole
}

// setDelegators files an object by those that it leaves rules to, and puts together anew what is left to it.
func (f *folding) setDelegators(name mesh.ObjectName, was, is *rule.Object) {
	refile(f.delegators, name, delegatesOf(was), delegatesOf(is))
	if by, ok := f.delegators.Get(name); ok {
		for root := range by.Keys() {
			if value, there := f.objects.Get(root); there && root != name {
				if o, ok := (*value).(*rule.Object); ok {
					f.setRule(o, f.linked(o))
				}
			}
		}
	}
}

func delegatesOf(o *rule.Object) map[mesh.ObjectName]bool {
	if o == nil || o.Traffic == nil {
		return nil
	}
	out := map[mesh.ObjectName]bool{}
	for _, name := range o.Traffic.Delegates {
		out[name] = true
	}
	return out
}
