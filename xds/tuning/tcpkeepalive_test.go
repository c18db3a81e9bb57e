package tuning

import (
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

func TestKeepaliveBetweenClustersIsNeverLongerThanTheDefault(t *testing.T) {
	u := wrapperspb.UInt32
	for _, c := range []struct {
		why  string
		k    *corev3.TcpKeepalive
		want time.Duration
	}{
		{"Istio's sample", &corev3.TcpKeepalive{KeepaliveTime: u(7200), KeepaliveInterval: u(75)}, DefaultKeepalive},
		{"Linux's defaults", &corev3.TcpKeepalive{}, DefaultKeepalive},
		{"a long interval", &corev3.TcpKeepalive{KeepaliveTime: u(5), KeepaliveInterval: u(75)}, DefaultKeepalive},
		{"a short one stays", &corev3.TcpKeepalive{KeepaliveTime: u(5), KeepaliveInterval: u(5), KeepaliveProbes: u(3)}, 20 * time.Second},
		{"a late first probe", &corev3.TcpKeepalive{KeepaliveTime: u(90), KeepaliveInterval: u(5), KeepaliveProbes: u(3)}, 35 * time.Second},
	} {
		if got := KeepaliveLimit(KeepaliveBetweenClusters(c.k)); got != c.want {
			t.Errorf("%s: a lost session ends after %v, want %v", c.why, got, c.want)
		}
	}
}
