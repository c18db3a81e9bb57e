package checks

import (
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"
)

const (
	sampleEvery = time.Minute
	// soakTolerance is by how much a figure may change, as a fraction of its earlier value.
	soakTolerance = 0.1
	// soakWindow is the number of readings in a figure. It covers whole periods, so that each phase of the churn has equal weight.
	soakWindow = int(2 * soakPeriod / sampleEvery)
)

// soakFigures are compared. The other values of a reading are only reported.
var soakFigures = []string{"heap", "anonymous-rss", "goroutines", "threads", "descriptors", "stored"}

// soakSampler belongs to run until that returns.
type soakSampler struct {
	processes []*soakProcess
	readings  map[*soakProcess][]*reading
}

func newSoakSampler(t *testing.T, east, west *cluster) *soakSampler {
	s := &soakSampler{processes: append(soakProcesses(t, east), soakProcesses(t, west)...), readings: map[*soakProcess][]*reading{}}
	// Three control planes and two provisioners; two east-west gateways, edge proxies, clients and servers; one ingress gateway.
	if want := 3 + 2 + 2*(4*2+1); len(s.processes) != want {
		t.Fatalf("found %d processes, want %d", len(s.processes), want)
	}
	for _, p := range s.processes {
		if err := p.read(t).errs; err != nil {
			t.Errorf("sample %s: %v", p.name, err)
		}
	}
	return s
}

// run samples every process each minute, and appends the values to samples.tsv.
func (s *soakSampler) run(t *testing.T, begin time.Time) {
	file, err := os.Create(filepath.Join(*soakDir, "samples.tsv"))
	if err != nil {
		t.Error(err)
		return
	}
	defer func() { _ = file.Close() }()
	for minute := 1; minute <= int(*soakFor/sampleEvery); minute++ {
		time.Sleep(time.Until(begin.Add(time.Duration(minute) * sampleEvery)))
		var lines strings.Builder
		for _, p := range s.processes {
			r := p.read(t)
			if r.errs != nil {
				t.Errorf("minute %d: sample %s: %v", minute, p.name, r.errs)
			}
			s.readings[p] = append(s.readings[p], r)
		}
		s.addUpReplicas(minute - 1)
		for _, p := range s.processes {
			r := s.readings[p][minute-1]
			for _, name := range slices.Sorted(maps.Keys(r.values)) {
				fmt.Fprintf(&lines, "%d\t%s\t%s\t%.0f\n", minute, p.name, name, r.values[name])
			}
		}
		if _, err := file.WriteString(lines.String()); err != nil {
			t.Error(err)
		}
	}
}

// addUpReplicas gives each leader the goroutines and descriptors of all replicas of its cluster. Proxies choose a replica
// at random whenever they reconnect, so only the sum is steady. Each replica's own figures are only reported.
func (s *soakSampler) addUpReplicas(sample int) {
	for _, name := range []string{"goroutines", "descriptors"} {
		sums := map[*cluster]float64{}
		for _, p := range s.processes {
			if values := s.readings[p][sample].values; p.program == controlPlaneProgram {
				sums[p.cluster] += values[name]
				values["own-"+name] = values[name]
				delete(values, name)
			}
		}
		for _, p := range s.processes {
			if p.leader {
				s.readings[p][sample].values[name] = sums[p.cluster]
			}
		}
	}
}

// typical is the mean of the last soakWindow readings, without the lowest and the highest. A gateway's descriptors follow its
// connections, which come and go with the churn, so fewer readings can differ by over soakTolerance without a trend.
func typical(readings []*reading, name string) float64 {
	var values []float64
	for _, r := range readings[max(0, len(readings)-soakWindow):] {
		values = append(values, r.values[name])
	}
	slices.Sort(values)
	if len(values) > 2 {
		values = values[1 : len(values)-1]
	}
	sum := 0.0
	for _, value := range values {
		sum += value
	}
	return sum / float64(len(values))
}

// compare reports each value at a third of the soak and at its end.
func (s *soakSampler) compare(t *testing.T) {
	var table strings.Builder
	for _, p := range s.processes {
		all := s.readings[p]
		for _, name := range slices.Sorted(maps.Keys(all[0].values)) {
			early, late := typical(all[:len(all)/3], name), typical(all, name)
			fmt.Fprintf(&table, "%s\t%s\t%.0f\t%.0f\t%+.1f %%\n", p.name, name, early, late, 100*(late-early)/max(early, 1))
			if slices.Contains(soakFigures, name) && math.Abs(late-early) > soakTolerance*early {
				t.Errorf("%s: %s is %.0f at minute %d and %.0f at minute %d", p.name, name, early, len(all)/3, late, len(all))
			}
		}
	}
	aligned := tabwriter.NewWriter(t.Output(), 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprint(aligned, "process\tfigure\tat a third\tat the end\tchange\n", table.String()) // Flush reports the error
	if err := aligned.Flush(); err != nil {
		t.Error(err)
	}
}

// checkRenewals requires that each control plane and each proxy has used a new certificate in every period.
func (s *soakSampler) checkRenewals(t *testing.T) {
	kinds := map[string][]string{controlPlaneProgram: {"leaf", "intermediate"}, agentProgram: {"leaf"}, envoyProgram: {"leaf"}}
	for _, p := range s.processes {
		if p.program == envoyProgram && p.pod.Labels["app.kubernetes.io/component"] == "gateway" {
			continue // an east-west gateway does not terminate TLS
		}
		for _, kind := range kinds[p.program] {
			renewals, all := 0, s.readings[p]
			for i, r := range all[1:] {
				if r.expiries[kind].After(all[i].expiries[kind]) {
					renewals++
				}
			}
			t.Logf("figure: %s renewed its %s certificate %d times", p.name, kind, renewals)
			if want := int((*soakFor - sampleEvery) / soakPeriod); renewals < want {
				t.Errorf("%s renewed its %s certificate %d times, want at least %d", p.name, kind, renewals, want)
			}
		}
	}
}

// checkTraces requires spans from the clients in the last two periods, long after their first certificates have expired.
func checkTraces(t *testing.T, c *cluster) {
	out := c.isthmus(t, "", "trace", "list", "--limit", "200", "--since", (2 * soakPeriod).String())
	if !strings.Contains(out, "/client") {
		t.Errorf("%s has no recent trace of its client:\n%s", c.Name, out)
	}
}

func (s *soakSampler) saveLogs(t *testing.T) {
	for _, p := range s.processes {
		if p.program == envoyProgram {
			continue // its agent has the same pod
		}
		log := p.cluster.kubectl(t, "-n", p.pod.Namespace, "logs", p.pod.Name, "--all-containers")
		if err := os.WriteFile(filepath.Join(*soakDir, p.name+".log"), []byte(log), 0o644); err != nil {
			t.Error(err)
		}
	}
}
