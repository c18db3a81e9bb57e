package catalog

import (
	"testing"

	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

func TestStrictExportIsOfferedOnlyToSidecars(t *testing.T) {
	name := named("shop", "web")
	services := map[mesh.ServiceName]*mesh.Service{name: local("shop", "web", &mesh.Export{})}
	permissive := View{Trust: trustOf("shop"), Services: immutable.From(services)}
	strict := permissive
	strict.Strict = immutable.From(map[mesh.ServiceName]*struct{}{name: {}})
	if !changes(permissive, strict, nil)[name] || !changes(strict, permissive, nil)[name] {
		t.Error("a change of the mTLS mode does not renew the offer")
	}
	for want, v := range map[bool]View{true: permissive, false: strict} {
		if got := offerOf(selfOf(v.Trust), name, v).service.AcceptsEdge(); got != want {
			t.Errorf("the offer accepts edge proxies: %t, want %t", got, want)
		}
	}
}
