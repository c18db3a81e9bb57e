package machines

import "testing"

// TestProxiesRunLuaInTheirSandbox runs each script often enough for LuaJIT to compile it, which needs executable memory.
func TestProxiesRunLuaInTheirSandbox(t *testing.T) {
	cp := NewNetwork(t).Up(t, "cp", "10.9.0.10", "--enable", "nginx")
	cp.Install(t)
	cp.Run(t, `echo web >/var/www/html/page
		systemctl enable --now isthmus-controlplane
		isthmus cluster init plant --federation mesh.example.com --gateway 10.9.0.10:15443
		systemctl enable --now isthmus-gateway
		isthmus machine token create --role ingress | isthmus machine enroll --token - --name ingress-1
		isthmus machine token create -n shop | isthmus machine enroll --token -`)
	captureLab{cp: cp}.apply(t, `{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: web, namespace: shop},
		spec: {hosts: [web], http: [{route: [{destination: {host: web}}], retries: {attempts: 2, retryOn: 5xx}}]}}`)
	cp.Run(t, `isthmus workload add --name client --user nobody
		isthmus workload add --name web-1 --user www-data --service web --port http:80`)
	cp.Await(t, callWeb)

	t.Run("the retry budget", func(t *testing.T) {
		expect(t, cp, "sudo -u nobody curl -sS -m 5 'http://web.shop.svc.cluster.local/page?[1-500]' | grep -cx web", "500")
	})
	for _, dir := range []string{"isthmus-sidecar/web-1", "isthmus-gateway", "isthmus-ingress"} {
		t.Run("the reset of connections in "+dir, func(t *testing.T) {
			curl := "curl -sS -m 5 --unix-socket /run/" + dir + "/proxy/*/"
			cp.Await(t, curl+"envoy.sock http://envoy/ready | grep LIVE")
			expect(t, cp, curl+"reset.sock --data '' -w '\\n' 'http://envoy/?[1-10]' | grep -cx 0", "10")
		})
	}
}
