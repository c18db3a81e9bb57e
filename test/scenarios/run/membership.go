package run

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/test/scenarios/oracle"
	"isthmus.dev/isthmus/test/scenarios/scenario"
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

// evict removes a cluster. For a former authority, it waits until the forced rotation, if any, has closed all connections.
func (r *runner) evict(cluster string) error {
	_, err := r.isthmus(r.state.Authority, "", "cluster", "evict", cluster, "--yes")
	var trust struct{ Phase string }
	idle := func() bool {
		return r.query(r.state.Authority, &trust, "trust", "status") == nil && trust.Phase == "idle"
	}
	if err != nil || !slices.Contains(r.state.Formers, cluster) || idle() {
		return err
	}
	if problem := await(3*r.Deadline, func() string {
		if idle() {
			return ""
		}
		return "the forced rotation is in phase " + trust.Phase
	}); problem != "" {
		return errors.New(problem)
	}
	time.Sleep(oracle.EvictionLimit) // Envoy drains for 30 s
	return nil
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

// insist repeats a command that needs other members, which may still be reconnecting after the previous event.
func (r *runner) insist(cluster string, args ...string) (err error) {
	await(r.Deadline, func() string {
		if _, err = r.isthmus(cluster, "", args...); err != nil {
			r.t.Log(err)
			return err.Error()
		}
		return ""
	})
	return err
}

// rotation is the last root CA rotation that was started.
type rotation struct {
	step int
	// root is the one to be retired.
	root string
}

// roots returns the root CAs that the authority trusts.
func (r *runner) roots() (ids []string, err error) {
	var trust struct{ Roots []struct{ RootID string } }
	if err := r.query(r.state.Authority, &trust, "trust", "status"); err != nil || len(trust.Roots) == 0 {
		return nil, fmt.Errorf("trust status lists no root CA: %w", err)
	}
	for _, root := range trust.Roots {
		ids = append(ids, root.RootID)
	}
	return ids, nil
}

func (r *runner) rotate() error {
	roots, err := r.roots()
	if err != nil {
		return err
	}
	r.rotation = rotation{len(r.steps) - 1, roots[0]}
	return r.insist(r.state.Authority, "trust", "rotate", "--soak", "1s", "--detach")
}

// checkRotation verifies that the old root CA stays trusted while a sidecar has been down since the rotation began.
func (r *runner) checkRotation() {
	if r.rotation.root == "" || !r.state.Up(scenario.Of(r.state.Authority, scenario.ControlPlane)) {
		return
	}
	for _, p := range r.state.Pods {
		if slices.ContainsFunc(r.steps[r.rotation.step:], func(s oracle.Step) bool { return s.After.Up(p.Part(scenario.Sidecar)) }) {
			continue
		}
		time.Sleep(time.Until(r.steps[r.rotation.step].Done.Add(oracle.Grace)))
		if roots, err := r.roots(); err == nil && !slices.Contains(roots, r.rotation.root) {
			r.violate(oracle.Gated, scenario.Flow{}, fmt.Sprintf("root CA %s is retired, but %s has no other", r.rotation.root, p.Name))
			r.rotation = rotation{}
		}
		return
	}
}
