package proxy

import "testing"

func TestChainWithADiscoveredManagerShowsItsRoutes(t *testing.T) {
	chain := map[string]any{"filters": []any{map[string]any{"name": "manager|0123abcd|https.443.https.shop.shop"}}}
	if got, want := chainDestination(chain), "route https.443.https.shop.shop"; got != want {
		t.Errorf("the destination is %q, want %q", got, want)
	}
}
