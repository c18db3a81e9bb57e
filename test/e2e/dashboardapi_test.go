//go:build smoke

package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// TestDashboardAPI reads east's dashboard without a browser, and finds there the requests of a client in west.
func TestDashboardAPI(t *testing.T) {
	t.Parallel()
	const bearer, api = "a-token-for-this-test", "/api/isthmus/v1/"
	d := up(t)
	address := d.serveDashboard(t, "east", bearer)
	if code, body := getWithBearer(t, address+"/", ""); code != http.StatusOK || !strings.Contains(body, "<script") {
		t.Errorf("the page: status %d, want 200 and a script:\n%s", code, body)
	}
	if code, body := getWithBearer(t, address+api+"services", ""); code != http.StatusUnauthorized {
		t.Errorf("the services without a token: status %d, want 401:\n%s", code, body)
	}

	const requests = 100
	eventually(t, deadline, func() string {
		d.call(t, "west", "reviews"+domain, "--count", fmt.Sprint(requests/4)) // the page counts only the last minute
		code, body := getWithBearer(t, address+api+"service/shop/reviews", bearer)
		if code != http.StatusOK {
			return fmt.Sprintf("status %d: %s", code, body)
		}
		var service struct{ Requests int }
		decode(t, "the service", body, &service)
		if service.Requests < requests {
			return fmt.Sprintf("reviews has %d requests, want at least %d: %s", service.Requests, requests, body)
		}
		return ""
	})
	for page, want := range map[string]string{
		"status": `"cluster":"east"`, "services": `"name":"ledger"`, "map": "west", "graph": "reviews", "members": "north",
		"proxies": "gateway", "trust": d.trustStatus(t).Roots[0].RootID,
	} {
		eventually(t, deadline, func() string {
			if code, body := getWithBearer(t, address+api+page, bearer); code != http.StatusOK || !strings.Contains(body, want) {
				return fmt.Sprintf("%s: status %d, want 200 and %s:\n%s", page, code, want, body)
			}
			return ""
		})
	}
}
