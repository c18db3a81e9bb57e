package tuning

import (
	"cmp"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// This file compares TCP keepalive settings by how soon they end a connection.

// DefaultKeepalive is the [KeepaliveLimit] of the mesh's own settings.
const DefaultKeepalive = 130 * time.Second

// StandardKeepalive returns the mesh's own settings.
func StandardKeepalive() *corev3.TcpKeepalive {
	return &corev3.TcpKeepalive{
		KeepaliveTime: wrapperspb.UInt32(20), KeepaliveInterval: wrapperspb.UInt32(10), KeepaliveProbes: wrapperspb.UInt32(11),
	}
}

// KeepaliveBetweenClusters returns k, changed so that it neither probes later nor gives up later than [StandardKeepalive].
func KeepaliveBetweenClusters(k *corev3.TcpKeepalive) *corev3.TcpKeepalive {
	standard := StandardKeepalive()
	if KeepaliveLimit(k) >= DefaultKeepalive {
		return standard
	}
	k.KeepaliveTime.Value = min(k.KeepaliveTime.Value, standard.KeepaliveTime.Value)
	return k
}

// KeepaliveLimit returns how long an idle connection outlasts its peer. Unset fields have Linux's defaults, and k may be nil.
func KeepaliveLimit(k *corev3.TcpKeepalive) time.Duration {
	idle, interval := cmp.Or(k.GetKeepaliveTime().GetValue(), 7200), cmp.Or(k.GetKeepaliveInterval().GetValue(), 75)
	probes := cmp.Or(k.GetKeepaliveProbes().GetValue(), 9)
	const longest = 1 << 31 // seconds; prevents an overflow
	return time.Duration(min(uint64(idle)+uint64(interval)*uint64(probes), longest)) * time.Second
}

// ShortenedKeepalive reduces an encoded Envoy cluster to its keepalive. It returns nil unless that is shorter than the default: a longer
// one must not apply between clusters, where load balancers drop idle connections.
func ShortenedKeepalive(cluster []byte) []byte {
	c := &clusterv3.Cluster{}
	if proto.Unmarshal(cluster, c) != nil || KeepaliveLimit(c.GetUpstreamConnectionOptions().GetTcpKeepalive()) >= DefaultKeepalive {
		return nil
	}
	only := &clusterv3.Cluster{UpstreamConnectionOptions: c.UpstreamConnectionOptions}
	encoded, _ := proto.MarshalOptions{Deterministic: true}.Marshal(only) // what was decoded can be encoded
	return encoded
}
