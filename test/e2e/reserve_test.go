//go:build e2e

package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/xds/hostload"
)

// awaitReserved waits until a host's resources in the reserve on a sidecar's disk match a regular expression, or no longer do.
func (d *demo) awaitReserved(t *testing.T, cluster, instance, host, text string, want bool) {
	t.Helper()
	eventually(t, deadline, func() string {
		files, _ := filepath.Glob(filepath.Join(d.dir, cluster, "workload", "*"+instance+"*", "xds.cache")) // the pattern is valid
		if len(files) != 1 {
			return fmt.Sprint("the sidecar's caches: ", files)
		}
		all, err := readCache(filepath.Dir(files[0]))
		got := false
		for _, shard := range all {
			var m workloadpb.OnDemand
			if shard.Resource.UnmarshalTo(&m) != nil {
				continue
			}
			hosts, err := hostload.FindInReserve(m.Reserve, map[string]bool{host: true})
			if err != nil {
				t.Fatal(err)
			}
			for _, h := range hosts {
				for _, r := range h.Resources {
					got = got || regexp.MustCompile(text).MatchString(r.Body.TypeUrl+string(r.Body.Value))
				}
			}
		}
		if err != nil || got != want {
			return fmt.Sprintf("the reserve of %s has %q for %s: %t, want %t (error: %v)", instance, text, host, got, want, err)
		}
		return ""
	})
}

const (
	reserveSpec = "selector: {app: ratings}, ports: [{name: http, port: 8080}]"
	inShop      = ".shop.svc.cluster.local"
	anyListener = `v3\.Listener.*\n.240\.`
	// reserveCaller has a sidecar that the demo can restart.
	reserveCaller = "caller-us-a"
)

// newReserveLab has Services in west, and imports from east and north, that west's sidecars have in their reserves.
func newReserveLab(t *testing.T) onDemand {
	d := onDemand{demo: up(t, "--clusters", "3"), addresses: map[string]string{}}
	const export = "---\n{apiVersion: multicluster.x-k8s.io/v1alpha1, kind: ServiceExport, metadata: {name: %s, namespace: shop}}\n"
	local := []string{"named", "dialled", "restarted", "private", "demanding", "unlisted", "outdated"}
	imported := map[string]string{"imported": "east", "bounded": "east", "evicted": "north"}
	for _, name := range local {
		d.apply(t, "west", shopService(name, reserveSpec))
	}
	for name, cluster := range imported {
		d.apply(t, cluster, shopService(name, reserveSpec)+fmt.Sprintf(export, name))
	}
	d.pod = d.clientPods(t, "west")["west"]
	for _, name := range local {
		d.awaitReserved(t, "west", clientPodName, name+inShop, anyListener, true)
	}
	for name, cluster := range imported {
		d.awaitReserved(t, "west", clientPodName, name+domain, anyListener, true)
		d.awaitReserved(t, "west", clientPodName, name+domain, endpointIn(cluster), true)
	}
	var list struct{ Items []struct{ Host, VIP string } }
	decode(t, "service list", d.isthmus(t, "west", "service", "list", "-n", "shop", "-o", "json"), &list)
	for _, s := range list.Items {
		d.addresses[s.Host] = s.VIP
	}
	return d
}

// endpointIn matches an endpoint in another cluster.
func endpointIn(cluster string) string {
	return "(?s)ClusterLoadAssignment.*egress_" + cluster
}

func TestReserveServesFirstRequests(t *testing.T) {
	d := newReserveLab(t)
	restrictReserve(t, d)
	d.awaitReserved(t, "west", reserveCaller, "restarted"+inShop, anyListener, true)
	d.fault(t, "kill", "west/controlplane")

	for _, host := range []string{"named", d.addresses["dialled"+inShop], "imported" + domain, "outdated"} {
		d.mustFetch(t, host)
	}
	for _, host := range []string{"private" + inShop, "demanding" + inShop, "bounded" + domain, "evicted" + domain} {
		for _, target := range []string{host, d.addresses[host]} {
			if err := d.fetch(t, target); err == nil || strings.Contains(err.Error(), "no identity") {
				t.Errorf("a request to %s at %s has reached a server: %v", host, target, err)
			}
		}
	}
	d.fault(t, "kill", "west/"+reserveCaller+"/sidecar")
	d.fault(t, "restore", "west/"+reserveCaller+"/sidecar")
	if got := d.call(t, "west", "restarted"+inShop+":8080"); got.Failed != 0 {
		t.Error("the first request after a restart of the sidecar: ", got)
	}

	// The control plane takes over the hosts that came from the reserve.
	d.fault(t, "restore", "west/controlplane")
	d.apply(t, "west", privateService("outdated"))
	d.awaitLoaded(t, clientPodName, "outdated"+inShop, false)
	d.mustFetch(t, "named", d.addresses["dialled"+inShop], "imported"+domain)

	d.apply(t, "west", istioObject("Sidecar", "narrow", "workloadSelector: {labels: {app: client}}, egress: [{hosts: [./named"+inShop+"]}]"))
	d.awaitReserved(t, "west", clientPodName, "unlisted"+inShop, "", false)
	d.fault(t, "kill", "west/controlplane")
	if d.fetch(t, d.addresses["unlisted"+inShop]) == nil {
		t.Error("a request has reached a host that the Sidecar hides")
	}
	const passed = "cluster.PassthroughCluster.upstream_cx_total"
	if n := d.envoyCounters(t, d.cluster(t, "west"), clientPodName, passed)[passed]; n != 0 {
		t.Errorf("%d connections have passed through without mTLS", n)
	}
}

func privateService(name string) string {
	const hidden = "namespace: shop, annotations: {networking.istio.io/exportTo: other}"
	return strings.Replace(shopService(name, reserveSpec), "namespace: shop", hidden, 1)
}

// restrictReserve closes four hosts that the client has never used.
func restrictReserve(t *testing.T, d onDemand) {
	const bounded = "namespace: shop, annotations: {isthmus.dev/boundary: cluster/west}"
	d.apply(t, "west", privateService("private")+
		strings.Replace(istioObject("DestinationRule", "bounded", "host: bounded"+domain), "namespace: shop", bounded, 1)+
		istioObject("DestinationRule", "demanding", "host: demanding, trafficPolicy: {tls: {mode: SIMPLE, sni: other.example}}"))
	d.isthmus(t, "east", "cluster", "evict", "north", "--yes")
	d.awaitReserved(t, "west", clientPodName, "private"+inShop, "", false)
	d.awaitReserved(t, "west", clientPodName, "demanding"+inShop, "other.example", true)
	d.awaitReserved(t, "west", clientPodName, "bounded"+domain, endpointIn("east"), false)
	d.awaitReserved(t, "west", clientPodName, "evicted"+domain, endpointIn("north"), false)
}
