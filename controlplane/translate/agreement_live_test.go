package translate_test

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/allocate"
	. "isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
)

const ownersRoute = `
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: reviews, namespace: shop}
spec:
  hosts: [reviews]
  http:
  - match: [{uri: {exact: /moved}}]
    redirect: {uri: /%HOSTNAME%}
  - match: [{uri: {exact: /direct}}]
    directResponse: {status: 201, body: {string: "%HOSTNAME%"}}
  - match: [{uri: {exact: /fault}}]
    fault: {abort: {httpStatus: 418, percentage: {value: 100}}}
    route: [{destination: {host: reviews}}]
  - rewrite: {uri: /%HOSTNAME%/}
    corsPolicy: {allowOrigins: [{exact: "https://app.example"}]}
    headers:
      request: {set: {x-tag: 100%%, x-leak: "%HOSTNAME%", authorization: forged}}
      response: {set: {x-frame-options: DENY}}
    route:
    - {destination: {host: reviews}, weight: 100, headers: {request: {set: {x-tag-share: a}}, response: {set: {x-share: a}}}}
    - {destination: {host: reviews, subset: missing}, weight: 0}
`

const onlyNorth = `
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: reviews, namespace: shop, annotations: {isthmus.dev/boundary: cluster/north}}
spec: {host: reviews}
`

func TestOwnersRouteAppliesInImportersEnvoy(t *testing.T) {
	parallel(t)
	l, app := newLab(t), newBytesApp(t)
	l.apps = map[uint32]string{httpPort: app.ln.Addr().String()}
	west, north := l.cluster("west", l.podIP(1)), l.cluster("north", l.podIP(2))
	for _, exporter := range []*scene{west, north} {
		l.server(exporter, 0)
		l.gateway(exporter)
	}
	for client, routes := range map[string]map[mesh.ClusterName]string{
		"agreed":   {"west": ownersRoute, "north": ownersRoute},
		"staged":   {"west": ownersRoute, "north": strings.Replace(ownersRoute, "100%%", "next", 1)},
		"disputed": {"west": ownersRoute},
		"bounded":  {"west": ownersRoute},
	} {
		east := l.cluster("east")
		if client == "bounded" {
			east.Config.Rules = compiled(t, onlyNorth)
		}
		east.Remote["west"], east.Remote["north"] = exported(west), exported(north)
		for cluster, route := range routes {
			service := east.Remote[cluster].Services[reviews]
			service.Served, service.VirtualServices = true, [][]byte{[]byte(route)}
			service.Producer = config.Producer(cluster, service)
		}
		var err error
		if east.VIPs, err = allocate.Addresses(nil, []mesh.Host{reviews.ClusterSetHost()}); err != nil {
			t.Fatal(err)
		}
		web := l.clientNamed(client, east)[RouteName(reviews.ClusterSetHost(), 8080)]
		app.answers(okAnswer, "")
		for path, parts := range map[string][]string{
			"/moved":  {" 301 ", "/%HOSTNAME%"},
			"/direct": {" 201 ", "%HOSTNAME%"},
			"/fault":  {" 418 "},
			"/a":      {" 200 ", "x-frame-options: DENY", "x-share: a", "access-control-allow-origin: https://app.example"},
		} {
			response := exchanged(t, web, "GET "+path+" HTTP/1.1\r\nhost: a\r\norigin: https://app.example\r\nauthorization: mine\r\n\r\n")
			if client == "bounded" {
				parts = []string{" 200 "}
			}
			for _, want := range parts {
				if !strings.Contains(response, want) {
					t.Errorf("%s: the response to %s lacks %q: %q", client, path, want, response)
				}
			}
		}
		request, agreed := strings.Join(app.saw(), ""), client == "agreed"
		for part, want := range map[string]bool{
			"GET /%HOSTNAME%/a ": len(routes) == 2, "GET /a ": len(routes) == 1, "x-tag: 100%\r\n": agreed, "x-tag-share": agreed,
			"authorization: mine": true, "forged": false, "x-leak": false,
		} {
			if strings.Contains(request, part) != want {
				t.Errorf("%s: the server got %q; want %q in it: %t", client, request, part, want)
			}
		}
	}
}
