// Package kubecost measures CPU and memory on a real Kubernetes API server, beside earlier builds and Istio: `make bench-cost`.
//
// There are no kubelets or controllers. The benchmark writes their objects, and runs each real pod as a process in a network
// namespace. Each mesh has its own API servers and addresses, so all run at once. A high figure does not fail the run; a ratio that
// does not repeat, or a change that does not arrive, does.
package kubecost

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	kubeDir    = flag.String("kube", "", "directory with etcd and kube-apiserver")
	istioDir   = flag.String("istio", "", "directory with Istio's programs, as for make test-istio")
	oldDirs    = flag.String("old", "", "directories with the binaries of other builds, separated by spaces")
	rowPattern = flag.String("rows", "", "run only the matching ones of the rows in test/bench/README.md")
	sizes      = flag.String("services", "200,2000", "numbers of Services, ascending multiples of 20")
	fewProxies = flag.Int("proxies", 100, "simulated proxies in the rows pod, policy and route")
	allProxies = flag.Int("rare-proxies", 1000, "simulated proxies in the row rare")
	headless   = flag.Int("headless", 100, "headless Services in the row headless")
	changes    = flag.Int("changes", 60, "changes in each row of the control plane")
	starts     = flag.Int("starts", 5, "restarts of each control plane")
	batches    = flag.Int("batches", 160, "batches of each kind of traffic")
	profiles   = flag.String("profiles", "", "absolute path of a directory for profiles of each build's control plane")
)

// contender is a service mesh. What its methods start or create lasts until the end of their benchmark.
type contender interface {
	name() string
	// controlPlane returns when it is ready.
	controlPlane(*testing.B, *cluster) *process
	// scope tells a mesh that needs it which hosts the pods of a namespace use.
	scope(b *testing.B, c *cluster, namespace string, hosts []string)
	sidecar(*testing.B, *cluster, pod) *proxy
	// simulate runs a simulated proxy.
	simulate(b *testing.B, c *cluster, p pod, hosts []string, observe observer)
	// remote starts the sidecars of Services behind an east-west gateway. It returns the addresses at which clients in east reach
	// them, and the proxies with the gateway first. The clients must route by Host, as Istio's always do.
	remote(b *testing.B, east, west *cluster, services ...service) (vips []string, proxies []*proxy)
}

// observer is called with each xDS resource that a simulated proxy receives.
type observer = func(typeURL, name string, body []byte)

// trial is one contender's part of a measurement.
type trial struct {
	*testing.B
	mesh    contender
	east    *cluster
	results *table
}

func selected(rows ...string) bool {
	return slices.ContainsFunc(rows, regexp.MustCompile(*rowPattern).MatchString)
}

func BenchmarkCost(b *testing.B) {
	planeRows := []string{"start", "pod", "policy", "route", "rare"}
	sidecarRows := []string{"headless", "memory", "downloads"}
	if _, err := regexp.Compile(*rowPattern); err != nil || !selected(slices.Concat(planeRows, pathRows, sidecarRows)...) {
		b.Fatalf("ROWS=%s matches no row; test/bench/README.md lists them", *rowPattern)
	}
	var counts []int
	for text := range strings.SplitSeq(*sizes, ",") {
		n, _ := strconv.Atoi(text)
		if counts = append(counts, n); n <= 0 || n%perNamespace != 0 || !slices.IsSorted(counts) {
			b.Fatalf("-services %s: expected ascending multiples of %d", *sizes, perNamespace)
		}
	}
	isolate(b)
	meshes, etcd := contenders(b), startEtcd(b)
	results := &table{meshes: meshes, values: map[[2]string][]float64{}, tolerance: map[string]float64{}}
	defer results.print(b)
	var all trials
	for i, m := range meshes {
		all = append(all, trial{b, m, newCluster(b, etcd, "east", 2*i+1), results})
	}
	if selected("headless") {
		all.inTurn(b, "headless", trial.headless)
	}
	if selected("downloads") {
		all.inTurn(b, "downloads", trial.downloads)
	}
	if selected(pathRows...) {
		all.together(b, "paths", trials.paths)
	}
	for i, n := range counts {
		memory := i == 0 && selected("memory")
		if memory || selected(planeRows...) {
			for _, t := range all {
				t.east.fill(b, n)
			}
		}
		if memory {
			all.inTurn(b, "memory", trial.memory)
		}
		if selected(planeRows...) {
			all.together(b, fmt.Sprint(n, "-services"), func(all trials) { all.controlPlanes(i == len(counts)-1) })
		}
	}
}

// trials has one trial for each contender.
type trials []trial

// together runs a measurement of all contenders at once, and then restores their clusters.
func (all trials) together(b *testing.B, name string, measure func(trials)) {
	b.Run(name, func(b *testing.B) {
		own := slices.Clone(all)
		for i := range own {
			own[i].B = b
			own[i].east.restoreAfter(b)
		}
		measure(own)
	})
}

func (all trials) inTurn(b *testing.B, name string, measure func(trial)) {
	for _, t := range all {
		trials{t}.together(b, name+"/"+t.mesh.name(), func(one trials) { measure(one[0]) })
	}
}

// alternate gives each contender some turns. The order differs from round to round, so none always follows the same other.
func (all trials) alternate(rounds int, turn func(contender, round int)) {
	order := rand.New(rand.NewPCG(1, 1))
	for round := range rounds {
		for _, i := range order.Perm(len(all)) {
			turn(i, round)
		}
	}
}

// contenders returns Istio last.
func contenders(b *testing.B) (all []contender) {
	for dir := range strings.FieldsSeq(*oldDirs) {
		name := filepath.Base(strings.TrimSuffix(dir, "/bin"))
		all = append(all, isthmus{name, expose(b, dir, name)})
	}
	all = append(all, isthmus{current, expose(b, root+"/bin", current)})
	if *istioDir != "" {
		all = append(all, istio{expose(b, *istioDir, "istio")})
	}
	return all
}
