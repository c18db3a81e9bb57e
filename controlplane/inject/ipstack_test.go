package inject

import (
	"encoding/json"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"isthmus.dev/isthmus/mesh/ipstack"
)

func TestInjectionFollowsTheIPStack(t *testing.T) {
	const (
		ranges   = `"traffic.sidecar.istio.io/excludeOutboundIPRanges":"10.0.0.1,fd00::1/8"`
		mapped   = `"traffic.sidecar.istio.io/excludeOutboundIPRanges":"::ffff:10.0.0.1"`
		preserve = `"isthmus.dev/preserve-source":"true"`
		gateway  = `"inject.istio.io/templates":"gateway"`
		old      = `{"tags":{"shop":"0.7.0"}}`
	)
	for _, c := range []struct {
		why                  string
		stack                ipstack.Stack
		settings, annotation string
		flags                int    // how many containers get the flag
		want                 string // in the decision or the error
	}{
		{"IPv4 has no flag", ipstack.IPv4, "{}", ranges, 0, `ranges=10.0.0.1/32"`},
		{"IPv6 ranges are passed on", ipstack.IPv6, "{}", ranges, 2, `ranges=10.0.0.1/32,fd00::/8"`},
		{"a mapped range matches no packet", ipstack.Dual, "{}", mapped, 0, "IPv4-mapped"},
		{"the CNI plugin reads the flag", ipstack.Dual, `{"cni":true}`, "", 2, "await-redirect"},
		{"a gateway needs no flag", ipstack.IPv6, "{}", gateway, 0, `"ingress"`},
		{"sources are IPv4", ipstack.IPv6, "{}", preserve, 0, "preserve-source is not supported"},
		{"IPv4 clients keep their source", ipstack.Dual, "{}", preserve, 2, "--preserve-source"},
		{"a released sidecar cannot work", ipstack.IPv6, old, "", 0, "pins this namespace"},
		{"nor can a released gateway", ipstack.IPv6, old, gateway, 0, "pins this namespace"},
		{"a released sidecar stays IPv4", ipstack.Dual, old, ranges, 0, `ranges=10.0.0.1/32"`},
		{"a later pin works", ipstack.IPv6, `{"tags":{"shop":"0.10.0"}}`, "", 2, "proxy:0.10.0"},
	} {
		config := Config{Image: "registry.test/proxy:new", IPStack: c.stack}
		if err := config.ReadSettings(c.settings); err != nil {
			t.Fatal(err)
		}
		r, err := ReadPod([]byte(`{"metadata":{"annotations":{` + c.annotation + `}},` +
			`"spec":{"containers":[{"name":"app"},{"name":"istio-proxy","image":"auto"}]}}`))
		if err != nil {
			t.Fatal(err)
		}
		r.Namespace.Name = "shop"
		d, err := config.Decide(r)
		text, _ := json.Marshal(d)
		if err != nil {
			text = []byte(err.Error())
		}
		got := string(text)
		if strings.Count(got, "--ip-stack="+string(c.stack)) != c.flags || !strings.Contains(got, c.want) {
			t.Errorf("%s: want %d flags and %s, got %s", c.why, c.flags, c.want, got)
		}
	}
}

func TestManifestForTheOtherPrimaryFamilyIsRejected(t *testing.T) {
	stacks := []ipstack.Stack{ipstack.IPv4, ipstack.Dual, ipstack.IPv6}
	for _, injected := range stacks {
		sidecar := corev1.Container{Name: "isthmus-proxy", StartupProbe: &corev1.Probe{}, Args: Config{IPStack: injected}.stackArgs()}
		pod := &corev1.Pod{Spec: corev1.PodSpec{InitContainers: []corev1.Container{{Name: initContainer}, sidecar}}}
		for _, cluster := range stacks {
			_, err := Config{IPStack: cluster}.Decide(Request{Pod: pod})
			if want := (injected == ipstack.IPv6) != (cluster == ipstack.IPv6); want != (err != nil) {
				t.Errorf("injected for %q, created in %q: got %v, want a rejection: %v", injected, cluster, err, want)
			}
		}
	}
}
