//go:build long

package machines

import "testing"

// TestDashboardUnitServesInItsSandbox follows the manual, and signs in no user: the provider only publishes its configuration.
func TestDashboardUnitServesInItsSandbox(t *testing.T) {
	m := NewNetwork(t).Up(t, "cp", "10.9.0.10", "--enable", "nginx")
	m.Install(t)
	m.Run(t, `echo 'ISTHMUS_OPTIONS="--admin-listen :15016"' >>/etc/isthmus/controlplane.conf
		systemctl enable --now isthmus-controlplane
		mkdir /var/www/html/.well-known
		echo '{"issuer": "http://localhost", "authorization_endpoint": "http://localhost/auth"}' >/var/www/html/.well-known/openid-configuration
		options='--external-url https://mesh.example.com --oidc-issuer http://localhost --oidc-client-id mesh --grant view:sre=*'
		echo "ISTHMUS_OPTIONS=\"$options\"" >>/etc/isthmus/dashboard.conf
		isthmus admin credential create dashboard --read-only --ttl 8760h --out /etc/isthmus/dashboard.credential
		chown isthmus-dashboard /etc/isthmus/dashboard.credential
		systemctl enable --now isthmus-dashboard`)
	const get = "curl -sS -H 'Host: mesh.example.com' http://127.0.0.1:8080"
	m.Await(t, get+"/ | grep '<script'")
	expect(t, m, get+"/api/isthmus/v1/services -o /dev/null -w '%{http_code}'", "401")
	expect(t, m, get+"/auth/oidc -o /dev/null -w '%{redirect_url}' | cut -d'?' -f1", "http://localhost/auth")
	expect(t, m, "systemctl show isthmus-dashboard --value -p NRestarts", "0")
	m.Reboot(t)
	m.Await(t, get+"/healthz --fail")
}
