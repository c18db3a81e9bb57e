package mcs

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"

	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	clienttesting "k8s.io/client-go/testing"
	mcsv1 "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"isthmus.dev/isthmus/mesh"
)

// dataPlanes models how three data planes read the slices of one Service, one watch event at a time:
//
//   - kube-proxy merges all slices, and prefers a duplicate that is not terminating. It uses terminating endpoints that serve
//     if none is ready (kubernetes/kubernetes, pkg/proxy/endpointslicecache.go and topology.go).
//   - Calico's eBPF data plane programs only the ready ones of those (projectcalico/calico, felix/bpf/proxy/syncer.go).
//   - Cilium has one entry for each address and port. An event deletes those that left its slice, and overwrites those that it
//     lists (cilium/cilium at 0135f650, pkg/loadbalancer/reflectors/k8s.go).
type dataPlanes struct {
	*leaderLab
	events watch.Interface
	listed map[string]map[string]modelled // by slice and backend
	cilium map[string]modelled
}

type modelled struct {
	ports          []string
	ready, standby bool
}

func newDataPlanes(t *testing.T) *dataPlanes {
	d := &dataPlanes{leaderLab: newLeaderLab(t), listed: map[string]map[string]modelled{}, cilium: map[string]modelled{}}
	d.create(schema.GroupVersionKind{Group: mcsv1.GroupName, Version: "v1beta1", Kind: "ServiceExport"}, web)
	var err error
	d.events, err = d.api.Tracker().Watch(discoveryv1.SchemeGroupVersion.WithResource("endpointslices"), web.Namespace)
	d.must(err)
	return d
}

func (d *dataPlanes) receive(event watch.Event) {
	var s discoveryv1.EndpointSlice
	d.must(runtime.DefaultUnstructuredConverter.FromUnstructured(event.Object.(*unstructured.Unstructured).Object, &s))
	if event.Type == watch.Deleted {
		s.Endpoints = nil
	}
	now := map[string]modelled{}
	for _, e := range s.Endpoints {
		for _, p := range s.Ports {
			at, c := fmt.Sprint(e.Addresses[0], ":", *p.Port, "/", *p.Protocol), e.Conditions
			now[at] = modelled{append(now[at].ports, *p.Name), *c.Ready, *c.Serving && *c.Terminating}
		}
	}
	for at := range d.listed[s.Name] {
		delete(d.cilium, at)
	}
	maps.Copy(d.cilium, now)
	d.listed[s.Name] = now
}

// backends returns where each data plane sends new connections to a port.
func (d *dataPlanes) backends(port string) map[string][]string {
	merged := map[string]modelled{}
	for _, listed := range d.listed {
		for at, m := range listed {
			if _, found := merged[at]; slices.Contains(m.ports, port) && (!found || !m.standby) {
				merged[at] = m
			}
		}
	}
	choose := func(all map[string]modelled, fallBack bool) []string {
		var ready, standby []string
		for _, at := range slices.Sorted(maps.Keys(all)) {
			switch m := all[at]; {
			case !slices.Contains(m.ports, port):
			case m.ready:
				ready = append(ready, at)
			case m.standby:
				standby = append(standby, at)
			}
		}
		if len(ready) == 0 && fallBack {
			return standby
		}
		return ready
	}
	return map[string][]string{"kube-proxy": choose(merged, true), "Calico": choose(merged, false), "Cilium": choose(d.cilium, true)}
}

// expect delivers the pending events, and checks the backends of a port.
func (d *dataPlanes) expect(port string, want ...string) {
	d.t.Helper()
	for len(d.events.ResultChan()) > 0 {
		d.receive(<-d.events.ResultChan())
	}
	for plane, got := range d.backends(port) {
		if !slices.Equal(got, want) {
			d.t.Errorf("%s sends port %q to %q, want %q", plane, port, got, want)
		}
	}
}

// expectWithoutGap is expect, and also requires a backend after every single event.
func (d *dataPlanes) expectWithoutGap(port string, want ...string) {
	d.t.Helper()
	for len(d.events.ResultChan()) > 0 {
		d.receive(<-d.events.ResultChan())
		for plane, got := range d.backends(port) {
			if len(got) == 0 {
				d.t.Errorf("between two writes, %s has no backend for port %q", plane, port)
			}
		}
	}
	d.expect(port, want...)
}

const viaEdge, localPod = "10.0.0.9:20000/TCP", "10.0.1.1:8080/TCP"

// exporter returns the catalogue of a cluster that exports web with some healthy pods.
func exporter(cluster mesh.ClusterName, healthy uint32) mesh.SetRemote {
	u := fromWest().(mesh.SetRemote)
	u.Cluster, u.Catalogue.Cluster = cluster, cluster
	u.Catalogue.Services[web].Slots[0].Healthy = healthy
	return u
}

func TestEveryDataPlaneFailsOverAndBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDataPlanes(t)
		d.lead(append(localService(false, 1), fromWest())...)
		d.expect("", localPod)
		for _, missingCatalogue := range []bool{false, true} {
			if missingCatalogue {
				d.lead(localService(false, 1)...)
			}
			for _, terminating := range []bool{false, true} {
				unready := localService(false, 1)[1].(mesh.SetEndpoints)
				unready.Endpoints[0].Ready, unready.Endpoints[0].Terminating = false, terminating
				d.send(unready)
				d.expectWithoutGap("", viaEdge)
				d.send(localService(false, 1)...)
				d.expectWithoutGap("", localPod)
			}
			d.send(localService(false, 0)...)
			d.expectWithoutGap("", viaEdge)
			d.send(localService(false, 1)...)
			d.expectWithoutGap("", localPod)
		}
	})
}

func TestEveryDataPlaneSurvivesOneOfTwoExporters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDataPlanes(t)
		d.lead(fromWest())
		trust := *d.state.Snapshot().Trust
		trust.Members = []mesh.Member{trust.Members[0], reachable("north"), trust.Members[1]}
		d.send(mesh.SetTrust{Trust: &trust}, exporter("north", 1))
		d.expect("", viaEdge)
		if got := len(d.imports.get(web).Status.Clusters); got != 2 {
			t.Fatalf("the import has %d exporters, want 2", got)
		}
		for _, cluster := range []mesh.ClusterName{"north", "west"} {
			unexported := mesh.SetRemote{Cluster: cluster, Catalogue: &mesh.Catalogue{Cluster: cluster}}
			for _, u := range []mesh.Update{exporter(cluster, 0), exporter(cluster, 1), unexported, exporter(cluster, 1)} {
				d.send(u)
				d.expectWithoutGap("", viaEdge)
			}
		}
		d.send(exporter("north", 0), exporter("west", 0))
		d.expect("")
	})
}

func TestDrainLeavesEveryDataPlaneABackendAtEachPort(t *testing.T) {
	for target, want := range map[uint32]string{9090: viaEdge, 8080: localPod} { // 8080 is shared with the port that cannot move
		synctest.Test(t, func(t *testing.T) {
			d, local := newDataPlanes(t), localService(false, 1)
			service := local[2].(mesh.SetObject).Value.(*mesh.Service)
			service.Ports = append(slices.Clone(webPorts), mesh.Port{Name: "only-here", Number: 90, TargetPort: target, Protocol: mesh.TCP})
			service.Traits.Ports = append(slices.Clone(declared), mesh.DeclaredPort{Name: "only-here", Number: 90, Transport: "TCP"})
			local[1].(mesh.SetEndpoints).Endpoints[0].Ports["only-here"] = target
			const shared = "isthmus-unnamed-80"
			d.lead(append(local, fromWest())...)
			d.expect(shared, localPod)
			for _, step := range []struct {
				drained bool
				want    string
			}{{true, want}, {false, localPod}} {
				d.send(mesh.SetDrained{Drained: step.drained})
				d.expectWithoutGap("only-here", fmt.Sprint("10.0.1.1:", target, "/TCP"))
				d.expect(shared, step.want)
			}
		})
	}
}

// A rollout that changes a named target port moves the new pods from the second slice to the first.
func TestCiliumRegainsAMovedBackendAfterALeaderChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, failing := newDataPlanes(t), false
		deleted := false // the fake client serializes its reactors
		d.api.PrependReactor("*", "endpointslices", func(action clienttesting.Action) (bool, runtime.Object, error) {
			deleted = deleted || action.GetVerb() == "delete"
			if failing && deleted && action.GetVerb() == "update" {
				return true, nil, errors.New("the API server is unreachable")
			}
			return false, nil, nil
		})
		pods := func(first int) []mesh.Update {
			updates := localService(false, 1)
			endpoints := updates[1].(mesh.SetEndpoints)
			added := mesh.Listed{Address: netip.MustParseAddr("10.0.1.2"), Ready: true, Ports: map[string]uint32{"": 9090}}
			endpoints.Endpoints = append(endpoints.Endpoints, added)[first:]
			return []mesh.Update{updates[0], endpoints, updates[2], mesh.SetRemote{Cluster: "west", Catalogue: &mesh.Catalogue{Cluster: "west"}}}
		}
		d.lead(pods(0)...)
		d.expect("", localPod, "10.0.1.2:9090/TCP")
		failing = true
		d.send(pods(1)...)
		d.stop()
		if !deleted {
			t.Fatal("no backend has moved")
		}
		failing = false
		d.lead(pods(1)...)
		d.expect("", "10.0.1.2:9090/TCP")
	})
}
