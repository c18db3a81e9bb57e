package proxies

import (
	"bytes"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/identity"
)

func TestTeamGatewayIsStoredInAFormThatEarlierReleasesRead(t *testing.T) {
	record := identity.Record{ProxyID: mesh.ProxyID{Kind: mesh.Ingress, Namespace: "shop", Instance: "edge"}, Account: "edge"}
	text := bytes.TrimSpace(lineOf(Leaf{Issued: identity.Issued{Serial: "1", Record: record}}).text())
	if line, ok := parseLine(text); !ok || line.Kind != mesh.Sidecar || line.leaf().Record != record {
		t.Errorf("%s is read as %+v", text, line.leaf().Record)
	}
}

func TestEdgeProxyIsStoredInAFormThatEarlierReleasesRead(t *testing.T) {
	record := identity.Record{ProxyID: mesh.ProxyID{Kind: mesh.Edge, Namespace: mesh.SystemNamespace, Instance: "edge"}, Account: mesh.EdgeAccount}
	text := bytes.TrimSpace(lineOf(Leaf{Issued: identity.Issued{Serial: "1", Record: record}}).text())
	if line, ok := parseLine(text); !ok || line.Kind != mesh.Ingress || line.leaf().Record != record {
		t.Errorf("%s is read as %+v", text, line.leaf().Record)
	}
}
