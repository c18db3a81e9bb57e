package kube

import (
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/tools/cache"

	"isthmus.dev/isthmus/mesh"
)

// observed makes the feed of a configuration resource call SourceConfig.Observe.
func (s *Source) observed(f *feed) *feed {
	if s.config.Observe == nil {
		return f
	}
	set, drop, kind := f.set, f.drop, ""
	f.set = func(object any) []mesh.Update {
		u := object.(*unstructured.Unstructured)
		kind = kindOf(u)
		s.config.Observe(mesh.ObjectName{Kind: kind, Namespace: u.GetNamespace(), Name: u.GetName()}, u)
		return set(object)
	}
	f.drop = func(name cache.ObjectName) []mesh.Update {
		s.config.Observe(mesh.ObjectName{Kind: kind, Namespace: name.Namespace, Name: name.Name}, nil)
		return drop(name)
	}
	return f
}
