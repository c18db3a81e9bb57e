package checks

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh/health"
)

func TestCheckNamesProxiesOfAnotherVersion(t *testing.T) {
	proxies := []*adminpb.Proxy{{Instance: "shop/current", Version: "v2", Connected: true}, {Instance: "shop/gone", Version: "v1"}}
	if checks := Versions("v2", proxies); len(checks) != 0 {
		t.Errorf("all connected proxies are current: %v", checks)
	}
	checks := Versions("v2", append(proxies, &adminpb.Proxy{Instance: "shop/old", Version: "v1", Connected: true}))
	if len(checks) != 1 || checks[0].Status != health.Warn || !strings.HasSuffix(checks[0].Message, ": shop/old (v1)") {
		t.Errorf("got %v, want a warning that names only shop/old", checks)
	}
}
