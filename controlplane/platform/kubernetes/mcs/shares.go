package mcs

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/mesh/quota"
)

const (
	// measureEvery is how long the size of the Service range is cached, and measureTimeout limits the request for it.
	measureEvery, measureTimeout = 10 * time.Second, 5 * time.Second
	// smallestRange is the number of host bits that an estimate of the Service range starts with.
	smallestRange = 8
	// largestRange is the number of host bits beyond which a range counts as no larger.
	largestRange = 24
	// memberParty precedes a member's name.
	memberParty = "cluster "
)

var (
	serviceCIDRs = schema.GroupVersionResource{Group: "networking.k8s.io", Version: "v1", Resource: "servicecidrs"}

	ipPool   = quota.Pool{Unit: "cluster IPs for imports", Fix: "export fewer services to this cluster, or add a ServiceCIDR"}
	portPool = quota.Pool{Unit: "edge ports", Fix: "export fewer ports to this cluster, or widen the Helm value edge.ports"}

	// errNoClusterIP has no counts, because each change of one would rewrite the status of every waiting import.
	errNoClusterIP = errors.New("the exporting clusters have used their share of this cluster's Service IP range, " +
		"so pods without a sidecar cannot reach the import; " + ipPool.Fix)
)

// exportersOf returns the parties that need a port of an import, or with port 0 the import itself. What this cluster
// exports too may use the reserve.
func exportersOf(i *mesh.Import, port uint32) (parties []quota.Party) {
	for _, e := range i.Exporters {
		switch {
		case port != 0 && !slices.Contains(e.Ports, port):
		case e.Remote == nil:
			return []quota.Party{quota.Administrator}
		default:
			parties = append(parties, quota.Party(memberParty+e.Cluster))
		}
	}
	return parties
}

// clusterIPs accounts for the cluster IPs of derived Services, by import.
type clusterIPs struct {
	mu       sync.Mutex // guards all fields
	held     *quota.Table[mesh.ServiceName]
	idle     map[mesh.ServiceName]time.Time // those of held that have no import, and since when
	seen     immutable.Map[mesh.ServiceName, mesh.Import]
	declared int // the size of the ServiceCIDRs; 0 if unknown
	measured time.Time
}

// restoreClusterIPs counts the existing derived Services. They are in no share until their exporters are known.
func (c *Controller) restoreClusterIPs() {
	c.ips.mu.Lock()
	defer c.ips.mu.Unlock()
	for _, name := range c.services.names() {
		if service := c.services.get(name); service != nil && importOf(service).Derived() == name {
			c.ips.held.Charge(importOf(service), holderOf(service))
			if since := heldAt(service); !since.IsZero() {
				c.ips.idle[importOf(service)] = since
			}
		}
	}
}

// takeClusterIP reports whether an import has a cluster IP or may get one.
func (c *Controller) takeClusterIP(ctx context.Context, i *mesh.Import) bool {
	ips := &c.ips
	ips.mu.Lock()
	defer ips.mu.Unlock()
	s := c.State.Snapshot()
	for name := range immutable.Diff(ips.seen, s.Imports) {
		if changed := s.Imports.At(name); changed != nil && ips.held.Has(name) {
			ips.held.Charge(name, exportersOf(changed, 0)...)
		}
	}
	ips.seen = s.Imports
	has := ips.held.Has(i.Service) || c.services.get(i.Service.Derived()) != nil
	if ips.measured.IsZero() || !has && time.Since(ips.measured) >= measureEvery {
		c.measure(ctx, s)
	}
	parties := exportersOf(i, 0)
	// The API server alone limits this cluster's own services, since the range may be larger than its estimate.
	if !has && parties[0] != quota.Administrator && !ips.held.Allows(parties...) && !c.reclaim(ctx, parties) {
		return false
	}
	delete(ips.idle, i.Service)
	ips.held.Charge(i.Service, parties...)
	return true
}

func (c *Controller) releaseClusterIP(name mesh.ServiceName) {
	c.ips.mu.Lock()
	defer c.ips.mu.Unlock()
	c.ips.held.Release(name)
	delete(c.ips.idle, name)
	c.lastIP.Delete(name)
}

// measure sizes the pool: the Service range without the IPs of this cluster's own Services. It needs ips.mu.
func (c *Controller) measure(ctx context.Context, s *world.Snapshot) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	list, err := c.Client.Resource(serviceCIDRs).List(ctx, metav1.ListOptions{})
	if err == nil {
		c.ips.declared = declaredSize(list.Items, s.Mesh.Stack())
	} else if !apierrors.IsNotFound(err) {
		c.Log.Debug("cannot list ServiceCIDRs", "err", err)
	}
	var assigned []netip.Addr
	for _, service := range s.Services.All() {
		if service.Listed && s.Mesh.Stack().IsPrimary(service.Address) {
			assigned = append(assigned, service.Address)
		}
	}
	own, size := len(assigned), c.ips.declared
	if size == 0 {
		for _, ip := range s.ClusterSetIPs.All() {
			assigned = append(assigned, *ip)
		}
		size = estimatedSize(assigned)
	}
	c.ips.held.Pool, c.ips.measured = ipPool.Sized(size-own), time.Now()
}

// declaredSize counts the addresses of the primary family in ServiceCIDRs, which may overlap.
func declaredSize(objects []unstructured.Unstructured, stack ipstack.Stack) (size int) {
	var ranges []netip.Prefix
	for _, o := range objects {
		cidrs, _, _ := unstructured.NestedStringSlice(o.Object, "spec", "cidrs") // validated by the API server
		for _, cidr := range cidrs {
			if p, err := netip.ParsePrefix(cidr); err == nil && stack.IsPrimary(p.Addr()) && o.GetDeletionTimestamp() == nil {
				ranges = append(ranges, p)
			}
		}
	}
	slices.SortFunc(ranges, func(a, b netip.Prefix) int { return a.Bits() - b.Bits() })
	for i, p := range ranges {
		if !slices.ContainsFunc(ranges[:i], p.Overlaps) {
			size += 1 << min(p.Addr().BitLen()-p.Bits(), largestRange)
		}
	}
	return size
}

// estimatedSize returns the size of the smallest prefix that has all addresses. Before Kubernetes 1.33 no API reports
// the range, but there is only one, and cluster IPs are drawn from it at random.
func estimatedSize(assigned []netip.Addr) int {
	bits := smallestRange
	for _, ip := range assigned {
		for bits < largestRange && !netip.PrefixFrom(assigned[0], ip.BitLen()-bits).Contains(ip) {
			bits++
		}
	}
	return 1 << bits
}

// shareChecks warns when a member nears its share of cluster IPs or of edge ports.
func (c *Controller) shareChecks() (checks []health.Check) {
	c.ips.mu.Lock()
	defer c.ips.mu.Unlock()
	if err := c.ips.held.Warning(); err != nil && !c.ips.measured.IsZero() {
		checks = append(checks, health.Unless(err, "cluster-ip-quota", health.Warn, ""))
	}
	if err := c.portWarning.Load(); err != nil && *err != nil {
		checks = append(checks, health.Unless(*err, "edge-port-quota", health.Warn, ""))
	}
	return checks
}
