package chart

import (
	"strings"
	"testing"
)

func TestValuesOfHubsAndTheirMembers(t *testing.T) {
	const service, args = "Service/isthmus-gateway spec.", controlPlanePod + "containers.0.args"
	for _, c := range []struct {
		name, values string
		want         map[string]string
	}{
		{"a hub", "gateway: {hubPorts: 15500-15501}\nnetworkPolicy: {enabled: true}", map[string]string{
			args:                         "--hub-ports=15500-15501",
			service + "ports.1":          "name:tls-hub-15500 port:15500",
			service + "ports.2":          "name:tls-hub-15501 port:15501",
			service + "ports.2.nodePort": "",
			service + "ports.3":          "",

			"NetworkPolicy/isthmus-gateway spec.ingress": "endPort:15501 port:15500",
		}},
		{"a hub with node ports", "gateway: {hubPorts: 30500-30500, type: NodePort}", map[string]string{
			service + "ports.1": "nodePort:30500 port:30500",
		}},
		{"a member", "gateway: {via: [east, west], env: [{name: HTTPS_PROXY, value: 'http://proxy:3128'}]}", map[string]string{
			args:                              "--via=east,west",
			service + "type":                  "ClusterIP",
			service + "externalTrafficPolicy": "",
			service + "ports.1":               "",

			"Deployment/isthmus-gateway spec.template.spec.containers.0.env.1": "name:HTTPS_PROXY value:http://proxy:3128",
		}},
		{"a member that had node ports", "gateway: {via: east, type: NodePort, nodePort: 30443}", map[string]string{
			args: "--via=east", service + "type": "ClusterIP", service + "ports.0.nodePort": "",
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			rendered, err := renderFile(t, c.values)
			if err != nil {
				t.Fatal(err)
			}
			expectValues(t, rendered, c.want)
		})
	}
}

func TestInvalidValuesOfHubsAndTheirMembers(t *testing.T) {
	for values, want := range map[string]string{
		"{hubPorts: '15500'}":                       "hubPorts",
		"{hubPorts: 15509-15500}":                   "not a range of 1 to 100 ports",
		"{hubPorts: 15500-15600}":                   "not a range of 1 to 100 ports",
		"{hubPorts: 1000-1009}":                     "not a range of 1 to 100 ports",
		"{hubPorts: 65530-65536}":                   "not a range of 1 to 100 ports",
		"{hubPorts: 15440-15449}":                   "a port of the gateway itself",
		"{via: [east], hubPorts: 15500-15509}":      "accepts no connections",
		"{via: [east], addresses: ['192.0.2.1:1']}": "accepts no connections",
		"{via: [East]}":                             "via",
		"{via: [a, b, c, d, e]}":                    "via",
	} {
		if _, err := renderFile(t, "gateway: "+values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", values, err, want)
		}
	}
}
