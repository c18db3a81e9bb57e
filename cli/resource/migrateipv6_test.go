package resource_test

import "testing"

func TestMigrateMovesAnIPv6Cluster(t *testing.T) {
	for address, want := range map[string]string{"10.96.0.1": "bank=ready shop=ready", "fd00::1": "bank=ready shop=ready"} {
		c := beforeInstallation(t)
		c.objects += "\n---\napiVersion: v1\nkind: Service\nmetadata: {name: kubernetes, namespace: default}\n" +
			"spec: {clusterIP: '" + address + "', ports: [{name: https, port: 443}]}\n"
		if plan, got := c.plan(t, ""); got != want || len(plan.Steps) == 0 {
			t.Errorf("%s: got %s and %d steps, want %s", address, got, len(plan.Steps), want)
		}
	}
}
