//go:build integration

package proxyserver

import (
	"testing"

	"isthmus.dev/isthmus/controlplane/proxies/xdsserver"
	"isthmus.dev/isthmus/xds"
)

// TestProxyView: synced is what was acknowledged and is not in doubt.
func TestProxyView(t *testing.T) {
	status := &xdsserver.ProxyStatus{Types: []xds.TypeStatus{{TypeURL: xds.ClusterType, Synced: true}, {TypeURL: xds.RouteType, Synced: true}, {TypeURL: xds.SecretType}}}
	p := proxyView(status, func(t string) bool { return t != xds.RouteType })
	if !p.GetClusters().GetSynced() || p.GetRoutes().GetSynced() || p.GetSecrets().GetSynced() {
		t.Errorf("clusters %v, routes %v, secrets %v; want only clusters synced", p.GetClusters(), p.GetRoutes(), p.GetSecrets())
	}
}
