package run

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/scenarios/oracle"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

const (
	// sampleRounds of one call for each user make a sample. A destination with a third of one sample must occur in the other.
	sampleRounds = 4
	// neutralTries is how often a difference must recur, since chance or an earlier event can cause one.
	neutralTries = 3
)

// sample counts a flow's calls by their destination.
type sample map[string]int

func (s sample) lacksPartOf(other sample) bool {
	for destination, n := range other {
		if 3*n >= sampleRounds*users && s[destination] == 0 {
			return true
		}
	}
	return false
}

// try compares where calls go with and without a neutral change. It uses no model, so it also covers flows without a prediction.
func (r *runner) try(change scenario.Neutral) error {
	changed := func(cluster string) []scenario.Object { return r.state.ObjectsWith(change, cluster) }
	outliers := slices.ContainsFunc(r.state.Rules, func(r scenario.Rule) bool { return r.Destination.Outliers })
	flows := scenario.Filter(r.state.Flows, func(f scenario.Flow) bool {
		ejects := func(o scenario.Flow) bool {
			return o.From == f.From && o.Port == f.Port && o.Doomed() && outliers
		}
		return f.Kind != loadgen.CallSend && !f.Doomed() && !f.Abrupt && !slices.ContainsFunc(r.state.Flows, ejects)
	})
	var without, with map[string]sample
	for n := 0; n < neutralTries && len(flows) > 0; n++ {
		without = r.samples(flows)
		if err := r.change(r.state.Members(), r.state.Objects, changed); err != nil {
			return err
		}
		with = r.samples(flows)
		if err := r.change(r.state.Members(), changed, r.state.Objects); err != nil {
			return err
		}
		flows = scenario.Filter(flows, func(f scenario.Flow) bool {
			return with[f.Name].lacksPartOf(without[f.Name]) || without[f.Name].lacksPartOf(with[f.Name])
		})
	}
	for _, f := range flows {
		r.violate(oracle.Unmoved, f, fmt.Sprintf("calls went to %v, and with the change to %v", without[f.Name], with[f.Name]))
	}
	return nil
}

func (r *runner) samples(flows []scenario.Flow) map[string]sample {
	time.Sleep(500 * time.Millisecond) // for exported rules; if they have not arrived, the event only tests less
	samples := map[string]sample{}
	var all sync.WaitGroup
	for _, f := range flows {
		s := sample{}
		samples[f.Name] = s
		all.Go(func() {
			for range sampleRounds {
				for _, c := range r.load.burst(f, users) {
					destination := "failure"
					if p := r.state.Pod(c.Server); c.Err == "" {
						destination = p.Cluster + "/" + p.Service + "/" + p.Version
					}
					s[destination]++
				}
			}
		})
	}
	all.Wait()
	return samples
}
