//go:build long

package e2e

import (
	"os"
	"testing"
)

// TestDashboardExplainsIncidents stages six incidents at once, each on its own services. dashboard/web/tour/incidents.ts then
// finds them in east's dashboard, and saves a screenshot of each in the directory ISTHMUS_PICTURES, if that is set.
func TestDashboardExplainsIncidents(t *testing.T) {
	t.Parallel()
	d := up(t, "--no-app")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	url := func(service string) string { return "http://" + service + domain + ":8080/" }
	servers := []struct {
		cluster, service, version string
		args                      []string
	}{
		{"west", "checkout", "v1", []string{"delay", "0s"}},
		{"west", "checkout", "v2", []string{"fail"}},
		{"east", "front", "v1", []string{"relay", "10s", url("orders")}},
		{"west", "orders", "v1", []string{"relay", "1s", url("stock")}},
		{"north", "stock", "v1", []string{"delay", "5s"}},
		{"west", "vault", "v1", []string{"delay", "0s"}},
		{"north", "search", "v1", []string{"delay", "5s"}},
		{"west", "images", "v1", []string{"delay", "1s"}},
		{"north", "mail", "v1", []string{"delay", "0s"}},
	}
	for _, s := range servers {
		args := []string{
			"--name", s.service + "-" + s.version, "-n", "shop", "--service", s.service, "--label", "version=" + s.version,
			"--port", "http:8080", "--export", "--drain", "1s", "--", self,
		}
		d.workload(t, s.cluster, "incident-server", append(args, s.args...)...).says(t, "listening")
	}
	serves := func(from, service, path string) {
		eventually(t, deadline, func() string {
			if got := d.call(t, from, service+domain+":8080"+path); got.ByCode["200"] != 1 {
				return service + " from " + from + ": " + got.String()
			}
			return ""
		})
	}
	for _, s := range servers {
		serves("east", s.service, "/ready")
	}
	serves("west", "stock", "/ready")

	const checkout, search = "checkout" + domain, "search" + domain
	d.apply(t, "east",
		istio("DestinationRule", "checkout", "{host: "+checkout+
			", subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]}")+
			istio("VirtualService", "checkout", "{hosts: ["+checkout+"], http: [{route: ["+
				"{destination: {host: "+checkout+", subset: v1}, weight: 70}, {destination: {host: "+checkout+", subset: v2}, weight: 30}]}]}")+
			istio("VirtualService", "search", "{hosts: ["+search+"], http: [{timeout: 0.5s, route: [{destination: {host: "+search+"}}]}]}")+
			istio("DestinationRule", "images", "{host: images"+domain+
				", trafficPolicy: {connectionPool: {tcp: {maxConnections: 1}, http: {http1MaxPendingRequests: 1, http2MaxRequests: 1}}}}"))
	d.apply(t, "west", security("AuthorizationPolicy", "shop", "lockdown",
		"{selector: {matchLabels: {app: vault}}, action: DENY, rules: [{to: [{operation: {paths: [/]}}]}]}"))
	serves("east", "mail", "/stop")

	client := []string{"--name", "client", "-n", "shop", "--drain", "1s", "--", self}
	for _, service := range []string{"checkout", "checkout", "front", "vault", "search", "mail", "images", "images", "images", "images"} {
		client = append(client, url(service))
	}
	d.workload(t, "east", "incident-client", client...).says(t, "calling")
	d.tour(t, nil, "incidents")
}
