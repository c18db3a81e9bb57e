package kubecost

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/xds"
)

const (
	// changeWindow includes Istio's debounce of 100 ms.
	changeWindow = 300 * time.Millisecond
	// idlePeriod is a multiple of the intervals of most periodic work. The median of several omits what connecting has left to do.
	idlePeriod, idlePeriods = 10 * time.Second, 7
)

// usedBy returns the hosts that the pods of a namespace use: one that all use, and ten of the next namespace.
func (c *cluster) usedBy(namespace int) []string {
	hosts := []string{serviceAt(0).host()}
	for i := range 10 {
		hosts = append(hosts, serviceAt((namespace+1)*perNamespace%c.services+1+i).host())
	}
	return hosts
}

// controlPlanes measures the rows start, pod, policy and route, and in the largest cluster the row rare.
func (all trials) controlPlanes(largest bool) {
	var planes []*process
	for _, t := range all {
		planes = append(planes, t.startPlane())
	}
	if selected("start") {
		all.alternate(*starts, func(i, _ int) { planes[i] = all[i].restart(planes[i]) })
	}
	each := fleets{trials: all}
	for i, t := range all {
		each.all = append(each.all, &fleet{trial: t, plane: planes[i].family()})
	}
	common := serviceAt(0)
	if selected("pod", "policy", "route") {
		each.grow(*fewProxies)
		each.row("pod", uses(common), readiness(common))
		each.row("policy", func(p *simulated) bool { return p.app == common.name }, marked(common.policy))
		each.row("route", uses(common), marked(common.route))
	}
	if selected("rare") && largest {
		each.grow(*allProxies)
		each.row("rare", uses(serviceAt(1)), readiness(serviceAt(1)))
	}
}

// startPlane returns when the control plane is idle.
func (t trial) startPlane() *process {
	c, common := t.east, serviceAt(0)
	for n := range c.services / perNamespace {
		t.mesh.scope(t.B, c, serviceAt(n*perNamespace).namespace, c.usedBy(n))
	}
	c.store(t.B, common.route(1), common.policy(1))
	plane := t.mesh.controlPlane(t.B, c)
	if _, writesImports := t.mesh.(isthmus); writesImports {
		for i := firstExport; i < c.services; i += 10 {
			c.importAddress(t.B, serviceAt(i))
		}
	}
	plane.family().settle(t.B, 2*time.Second)
	return plane
}

// restart measures a start that finds the CA and the other stored state.
func (t trial) restart(plane *process) *process {
	plane.stop(syscall.SIGTERM)
	check(t.B, os.RemoveAll(planePod(t.east).dir()))
	profiled := t.profile("start", "cpu", 15*time.Second)
	plane = t.mesh.controlPlane(t.B, t.east)
	of := plane.family()
	t.record(of.cpu(t.B), "start: %d Services: CPU ms until ready", t.east.services)
	of.settle(t.B, 2*time.Second)
	t.record(of.cpu(t.B), "start: %d Services: CPU ms until idle", t.east.services)
	t.record(of.mib(t.B, "VmHWM"), "start: %d Services: peak RSS, MiB", t.east.services)
	profiled()
	t.profile("start", "heap", 0)()
	return plane
}

// fleet is the simulated proxies of a control plane.
type fleet struct {
	trial
	plane   processes
	meter   meter
	proxies []*simulated
	// millicores is the use without changes, with periodic work.
	millicores float64

	mu       sync.Mutex // guards expected, and the state of each proxy
	expected recognizer
}

// recognizer reports whether an xDS resource has a change.
type recognizer func(typeURL, name string, body []byte) bool

type simulated struct {
	pod
	hosts []string

	unrouted []string  // the hosts whose routes it lacks
	arrived  time.Time // of the expected change
}

// grow connects proxies until there are n, evenly over the namespaces.
func (f *fleet) grow(n int) {
	namespaces := f.east.services / perNamespace
	if most := f.east.services * (podsPerService - 1); n > most {
		f.Fatalf("%d Services have pods for %d proxies, not %d", f.east.services, most, n)
	}
	for i := len(f.proxies); i < n; i++ {
		namespace, k := i%namespaces, i/namespaces
		p := &simulated{pod: serviceAt(namespace*perNamespace + k%perNamespace).pods[k/perNamespace], hosts: f.east.usedBy(namespace)}
		p.unrouted, f.proxies = slices.Clone(p.hosts), append(f.proxies, p)
		f.mesh.simulate(f.B, f.east, p.pod, p.hosts, func(typeURL, name string, body []byte) {
			f.mu.Lock()
			defer f.mu.Unlock()
			if typeURL == xds.RouteType {
				p.unrouted = slices.DeleteFunc(p.unrouted, func(host string) bool { return bytes.Contains(body, []byte(host)) })
			}
			if p.arrived.IsZero() && f.expected != nil && f.expected(typeURL, name, body) {
				p.arrived = time.Now()
			}
		})
	}
	f.awaitAll("each proxy has the routes of its hosts", func(p *simulated) bool { return len(p.unrouted) == 0 })
	f.meter = newMeter(f.B, f.plane, changeWindow, 13)
	f.record(f.plane.mib(f.B, "RssAnon"), "idle: %d Services, %d proxies: private MiB", f.east.services, n)
	f.profile(fmt.Sprint("idle", n), "heap", 0)()
}

func (f *fleet) awaitAll(what string, holds func(*simulated) bool) {
	await(f.B, what, func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		for _, p := range f.proxies {
			if !holds(p) {
				return fmt.Errorf("not so for %s", p.name)
			}
		}
		return nil
	})
}

// fleets has the fleet of each trial.
type fleets struct {
	trials
	all []*fleet
}

func (each fleets) grow(n int) {
	for _, f := range each.all {
		f.grow(n)
	}
	idle := make([][]float64, len(each.all))
	for range idlePeriods {
		stops := each.stopwatches()
		time.Sleep(idlePeriod)
		for i, stop := range stops {
			used, seconds := stop()
			idle[i] = append(idle[i], used/seconds)
		}
	}
	for i, f := range each.all {
		f.millicores = median(idle[i])
		f.record(f.millicores, "idle: %d Services, %d proxies: millicores", f.east.services, n)
	}
}

func (each fleets) stopwatches() (stops []func() (ms, seconds float64)) {
	for _, f := range each.all {
		stops = append(stops, f.plane.stopwatch(f.B))
	}
	return stops
}

// change returns the objects of one turn, and what shows them in xDS.
type change func(c *cluster, turn int) ([]object, recognizer)

// row makes the same changes in all meshes by turns.
func (each fleets) row(name string, concerns func(*simulated) bool, next change) {
	if !selected(name) {
		return
	}
	first, concerned := each.all[0], 0
	for _, p := range first.proxies {
		if concerns(p) {
			concerned++
		}
	}
	row := fmt.Sprintf("%s: %d Services, %d of %d proxies", name, first.east.services, concerned, len(first.proxies))
	turns := *changes + *changes%2 // an even number leaves a pod ready
	var profiled []func()
	for _, f := range each.all {
		profiled = append(profiled, f.profile(name, "cpu", time.Duration(turns*len(each.all))*changeWindow))
	}
	stops := each.stopwatches()
	each.alternate(turns, func(i, turn int) {
		f := each.all[i]
		objects, expected := next(f.east, turn)
		var slowest time.Duration
		cost := f.meter.cost(f.B, func() { slowest = f.deliver(name, objects, expected, concerns) })
		f.recordRepeating(cost, planeTolerance, row+": CPU ms, median")
		f.record(1000*slowest.Seconds(), "%s: ms to the last", row)
	})
	for i, f := range each.all {
		used, seconds := stops[i]() // with delayed work and garbage collection
		f.record((used-seconds*f.millicores)/float64(turns), "%s: CPU ms, mean", row)
	}
	for _, wait := range profiled {
		wait()
	}
}

// deliver stores objects, which must reach exactly the proxies that they concern. It returns the time until the last has them.
func (f *fleet) deliver(row string, objects []object, expected recognizer, concerns func(*simulated) bool) (slowest time.Duration) {
	f.mu.Lock()
	f.expected = expected
	for _, p := range f.proxies {
		p.arrived = time.Time{}
	}
	f.mu.Unlock()
	begun := time.Now()
	f.east.store(f.B, objects...)
	f.awaitAll(row+": a change reaches exactly the proxies that it concerns", func(p *simulated) bool {
		slowest = max(slowest, p.arrived.Sub(begun))
		return p.arrived.IsZero() != concerns(p)
	})
	return slowest
}

func uses(s service) func(*simulated) bool {
	return func(p *simulated) bool { return slices.Contains(p.hosts, s.host()) }
}

func marked(inGeneration func(int) object) change {
	return func(_ *cluster, turn int) ([]object, recognizer) {
		return []object{inGeneration(turn + 2)}, func(_, _ string, body []byte) bool { return bytes.Contains(body, []byte(marker(turn+2))) }
	}
}

// readiness changes the readiness of a Service's last pod, which has no proxy.
func readiness(s service) change {
	return func(c *cluster, turn int) ([]object, recognizer) {
		p := &s.pods[podsPerService-1]
		p.unready = turn%2 == 0
		return []object{c.pod(*p), s.slice()}, func(typeURL, name string, body []byte) bool {
			return typeURL == xds.EndpointType && strings.HasSuffix(name, "||"+s.host()) && healthy(body) == podsPerService-1+turn%2
		}
	}
}

// healthy counts the usable endpoints of a ClusterLoadAssignment.
func healthy(body []byte) (n int) {
	var assignment endpointv3.ClusterLoadAssignment
	if proto.Unmarshal(body, &assignment) != nil {
		return 0
	}
	for _, locality := range assignment.Endpoints {
		for _, e := range locality.LbEndpoints {
			if e.HealthStatus <= corev3.HealthStatus_HEALTHY {
				n++
			}
		}
	}
	return n
}
