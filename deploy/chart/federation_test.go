package chart

import (
	"strings"
	"testing"
)

func TestFederationAndLeaderElectionValues(t *testing.T) {
	for _, c := range []struct{ set, want, unwanted, wantError string }{
		{set: "federation.region=eu", want: "--region=eu", unwanted: "--federation"},
		{set: "federation.region=", want: "kind: FlowSchema", unwanted: "--region"},
		{set: "federation.drain=true", want: "- --drain\n", unwanted: "--federation"},
		{set: "federation.drain=false", unwanted: "- --drain\n"},
		{set: "rootCA.rotationInterval=90d", want: "- --root-rotation-interval=90d\n", unwanted: "--federation"},
		{set: "rootCA.rotationInterval=null", unwanted: "--root-rotation-interval"},
		{set: "rootCA.rotationInterval=261w", wantError: "use 5y or less"},
		{set: "rootCA.rotationInterval=3m", wantError: "rootCA.rotationInterval"},
		{set: "rootCA.rotationInterval=90", wantError: "rootCA.rotationInterval"},
		{set: "rootCA.certManager.issuerRef.name=ca", want: "- --cert-manager-issuer=Issuer.cert-manager.io/ca\n", unwanted: "--federation"},
		{set: "rootCA.certManager.issuerRef.name=ca", want: "resources: [certificaterequests]", unwanted: "--federation"},
		{set: "rootCA.certManager=null", unwanted: "certificaterequests]"},
		{set: "rootCA.certManager.issuerRef.kind=issuer", wantError: "issuerRef.kind"},
		{set: "leaderElection.flowSchema=false", unwanted: "FlowSchema\n"},
		{set: "federation.name=mesh.example.com,federation.cluster=east", want: "\"--cluster=east\"\n        - \"--federation=mesh.example.com\"", unwanted: "--join-token-secret"},
		{set: "federation.joinTokenSecret=join,federation.region=us", want: "\"--join-token-secret=join\"\n        - \"--region=us\"", unwanted: "--federation"},
		{set: "federation.name=mesh.example.com", wantError: "needs federation.cluster"},
		{set: "federation.cluster=east", wantError: "needs federation.name"},
		{set: "federation.joinTokenSecret=isth1.AAAA.AAAAAA", wantError: "must be the name of a Secret"},
		{set: "federation.name=mesh,federation.cluster=east", wantError: "name"},
	} {
		values := map[string]any{}
		if err := Set(values, c.set); err != nil {
			t.Fatal(err)
		}
		text, err := Render(Options{Values: values})
		switch {
		case c.wantError != "":
			if err == nil || !strings.Contains(err.Error(), c.wantError) {
				t.Errorf("%s: got the error %v, want %q", c.set, err, c.wantError)
			}
		case err != nil:
			t.Errorf("%s: %v", c.set, err)
		case !strings.Contains(string(text), c.want) || strings.Contains(string(text), c.unwanted):
			t.Errorf("%s: the manifests must contain %q and not %q", c.set, c.want, c.unwanted)
		}
	}
}
