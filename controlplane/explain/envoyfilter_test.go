package explain_test

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/explain"
)

func TestInsertedFiltersAreNamed(t *testing.T) {
	const filter = `---
{apiVersion: networking.istio.io/v1alpha3, kind: EnvoyFilter, metadata: {name: f, namespace: shop}, spec: {configPatches: [
  {applyTo: HTTP_FILTER, match: {context: SIDECAR_INBOUND}, patch: {operation: INSERT_FIRST, value: {name: login, typed_config: {
    '@type': type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz,
    grpc_service: {envoy_grpc: {cluster_name: 'outbound|80||a.shop.svc.cluster.local'}}}}}}]}}
`
	s := east(t).Apply(applied(t, filter+policy("p", "{rules: [{to: [{operation: {paths: [/a]}}]}]}"))...).Snapshot()
	for path, allowed := range map[string]bool{"a": true, "b": false} {
		got, err := explain.MayCall(explain.Mesh{Snapshot: s, Plan: lazyPlan(s)}, checking(t, "shop/caller GET ratings-1/"+path))
		if err != nil || got.Allowed != allowed || !strings.HasSuffix(got.Reason, "may change this answer: login") {
			t.Errorf("/%s: %+v (%v)", path, got, err)
		}
	}
}
