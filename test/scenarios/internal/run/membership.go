package run

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/test/scenarios/internal/scenario"
)

// rejoin gives a cluster a new intermediate CA key.
func (r *runner) rejoin(cluster string) error {
	token, err := r.isthmus(r.state.Authority, "", "cluster", "token", "create", cluster, "--rejoin")
	if err == nil {
		_, err = r.isthmus(cluster, string(token), "cluster", "join", "--token", "-")
	}
	return err
}

// rebuild deletes the state of a cluster's control plane, as the loss of its Secrets does on Kubernetes, and rejoins it.
func (r *runner) rebuild(cluster string) error {
	if err := r.fault(control.Kill, scenario.Target(cluster)); err != nil {
		return err
	}
	entries, err := os.ReadDir(filepath.Join(r.dir, cluster))
	if err != nil {
		return err
	}
	for _, e := range entries {
		// The registry, the logs and the proxies' own files remain.
		if strings.HasPrefix(e.Name(), "etcd") || slices.Contains([]string{"log", "workload", "gateway", "ingress"}, e.Name()) {
			continue
		}
		if err := os.RemoveAll(filepath.Join(r.dir, cluster, e.Name())); err != nil {
			return err
		}
	}
	if err := r.fault(control.Restore, scenario.Of(cluster, scenario.ControlPlane)); err != nil {
		return err
	}
	if err := r.rejoin(cluster); err != nil {
		return err
	}
	return r.fault(control.Restore, scenario.Target(cluster))
}

// move gives a cluster's gateway a port that no gateway has had. A new IP address would need root.
func (r *runner) move(cluster string) error {
	clusters := r.status().Clusters
	first := netip.MustParseAddrPort(clusters[slices.IndexFunc(clusters, func(c control.Cluster) bool { return c.Name == cluster })].Gateway)
	r.moves++
	gateway, address := scenario.Of(cluster, scenario.Gateway), netip.AddrPortFrom(first.Addr(), first.Port()+r.moves)
	if err := r.fault(control.Kill, gateway); err != nil {
		return err
	}
	if _, err := r.isthmus(cluster, "", "cluster", "set-gateway", address.String()); err != nil {
		return err
	}
	return r.fault(control.Restore, gateway)
}
