//go:build long

package machines

import (
	"os"
	"testing"
)

// TestTrafficInSystemdSandbox runs traffic that needs executable memory, netlink sockets or system calls from Lua, through
// the proxies' units.
func TestTrafficInSystemdSandbox(t *testing.T) {
	cp := NewNetwork(t).Up(t, "cp", "10.9.0.10")
	cp.Install(t)
	cp.Copy(t, "testdata/sandbox/server.sh", "/opt/server.sh")
	cp.Copy(t, "testdata/sandbox/client.sh", "/opt/client.sh")
	cp.Run(t, `systemd-run --uid www-data /opt/server.sh
		systemctl enable --now isthmus-controlplane
		isthmus cluster init plant --federation mesh.example.com --gateway 10.9.0.10:15443
		systemctl enable --now isthmus-gateway
		isthmus machine token create --role ingress | isthmus machine enroll --token - --name ingress-1
		isthmus machine token create -n shop | isthmus machine enroll --token -`)
	objects, err := os.ReadFile("testdata/sandbox/mesh.yaml")
	if err != nil {
		t.Fatal(err)
	}
	captureLab{cp: cp}.apply(t, string(objects))
	cp.Run(t, `isthmus workload add --name client --user nobody
		isthmus workload add --name web-1 --user www-data --service web --port http:8080 --port tcp:8081 --port tcp-echo:8082`)
	client := func(check string) string {
		return "sudo -u nobody /opt/client.sh " + check + " web.shop.svc.cluster.local"
	}
	cp.Await(t, client("ready"))

	for _, check := range []string{"retries", "lua", "reset", "slow-readers"} {
		t.Run(check, func(t *testing.T) { cp.Run(t, client(check)) })
	}
	t.Run("the agent resets a connection on a lost path", func(t *testing.T) {
		cp.Run(t, "systemd-run "+client("session"))
		cp.Await(t, "grep open /tmp/session")
		cp.Run(t, `nft 'table ip lost { chain lost { type filter hook prerouting priority raw; ip saddr 10.9.0.10 tcp sport 8082 drop; }; }'`)
		cp.Await(t, "journalctl -u isthmus-sidecar@client | grep 'closed connections whose path is lost' && grep ended /tmp/session")
	})
	for _, dir := range []string{"isthmus-gateway", "isthmus-ingress"} {
		t.Run("the script for resets runs in "+dir, func(t *testing.T) {
			curl := "curl -sS -m 5 --unix-socket /run/" + dir + "/proxy/*/"
			cp.Await(t, curl+"envoy.sock http://envoy/ready | grep LIVE")
			expect(t, cp, curl+"reset.sock --data '' -w '\\n' 'http://envoy/?[1-10]' | grep -cx 0", "10")
		})
	}
	expect(t, cp, "systemctl show --value -p NRestarts isthmus-sidecar@client isthmus-sidecar@web-1 | grep -cx 0", "2")
}
