package run

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/demo/pcap"
	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/scenarios/oracle"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

// query decodes the JSON output of a command, whatever its exit code.
func (r *runner) query(cluster string, v any, args ...string) error {
	out, err := r.isthmus(cluster, "", append(args, "-o", "json")...)
	if decodeErr := json.Unmarshal(out, v); decodeErr != nil {
		return errors.Join(err, fmt.Errorf("decode the output: %w", decodeErr))
	}
	return nil
}

type check struct{ ID, Status, Message string }

// check returns the checks of a cluster that do not pass, with the cluster in their ID.
func (r *runner) check(cluster string) []check {
	var report struct{ Checks []check }
	if err := r.query(cluster, &report, "check"); err != nil || len(report.Checks) == 0 {
		return []check{{cluster, "fail", fmt.Sprint("no checks: ", err)}}
	}
	for i := range report.Checks {
		report.Checks[i].ID = cluster + "/" + report.Checks[i].ID
	}
	return scenario.Filter(report.Checks, func(c check) bool { return c.Status != "ok" })
}

// unsynced describes a running proxy of a cluster that lacks its current configuration.
func (r *runner) unsynced(cluster string) string {
	type resources struct{ Synced bool }
	type proxy struct {
		Instance                                        string
		Connected                                       bool
		Clusters, Listeners, Routes, Endpoints, Secrets *resources
	}
	var status struct{ Items []proxy }
	if err := r.query(cluster, &status, "proxy", "status"); err != nil {
		return err.Error()
	}
	running := map[string]scenario.Target{scenario.Gateway: scenario.Of(cluster, scenario.Gateway)}
	if cluster == scenario.East {
		running[scenario.Ingress] = scenario.Of(cluster, scenario.Ingress)
	}
	for _, p := range r.state.Pods {
		if p.Cluster == cluster {
			running[p.Name] = p.Part(scenario.Sidecar)
		}
	}
	for name, target := range running {
		synced := slices.ContainsFunc(status.Items, func(p proxy) bool {
			all := []*resources{p.Clusters, p.Listeners, p.Routes, p.Endpoints, p.Secrets}
			return strings.HasSuffix("/"+p.Instance, "/"+name) && p.Connected &&
				!slices.ContainsFunc(all, func(r *resources) bool { return r != nil && !r.Synced })
		})
		if !synced && r.state.Up(target) {
			return fmt.Sprintf("%s is not connected and synced", target)
		}
	}
	return ""
}

// converge waits until a mesh without faults is healthy, and reports whether it became so.
func (r *runner) converge() bool {
	problem := await(2*r.Deadline, func() string {
		var trust struct{ Phase string }
		if r.state.Rotating && (r.query(r.state.Authority, &trust, "trust", "status") != nil || trust.Phase != "idle") {
			return "the rotation is in phase " + trust.Phase
		}
		for _, cluster := range r.state.Members() {
			if problem := r.unsynced(cluster); problem != "" {
				return problem
			}
			for _, c := range r.check(cluster) {
				if c.Status == "fail" || c.ID == cluster+"/peers" || c.ID == cluster+"/proxies" || c.ID == cluster+"/gateway-published" {
					return fmt.Sprintf("check %s reports %s: %s", c.ID, c.Status, c.Message)
				}
			}
		}
		return ""
	})
	if problem != "" {
		r.violate(oracle.Converges, scenario.Flow{}, problem)
	}
	return problem == ""
}

// symptoms are the log lines that break a law.
var symptoms = map[oracle.Law]*regexp.Regexp{
	oracle.NoCrash:  regexp.MustCompile(`(?m)^(panic: .*|fatal error: .*|.*envoy exited, restarting it.*)`),
	oracle.Accepted: regexp.MustCompile(`(?m)^.*(rejected configuration|rejected an xDS response).*`),
}

// inspect looks for crashes and rejected configuration. It reports each law once.
func (r *runner) inspect() {
	report := func(law oracle.Law, detail string) {
		if !slices.ContainsFunc(r.violations, func(v oracle.Violation) bool { return v.Law == law }) {
			r.violate(law, scenario.Flow{}, detail)
		}
	}
	for _, c := range r.status().Clusters {
		for _, co := range c.Components {
			target := scenario.Of(c.Name, co.Name)
			if co.State == control.StateDown && r.state.Up(target) && !r.state.Evicted[c.Name] {
				report(oracle.NoCrash, fmt.Sprintf("%s has exited", target))
			}
			log, err := os.ReadFile(co.Log)
			if err != nil {
				r.t.Fatal(err)
			}
			for law, symptom := range symptoms {
				if line := symptom.Find(log); line != nil {
					report(law, fmt.Sprintf("%s: %s", target, line))
				}
			}
		}
	}
}

// watchLink captures the link between the clusters. The result ends the capture, and counts the packets with a payload.
func (r *runner) watchLink() func() int {
	file, err := r.bed.Control().Capture(r.t.Context(), "", "")
	if err != nil {
		r.t.Fatal(err)
	}
	source, err := pcap.OnLink(file)
	if err != nil {
		r.t.Fatal(err)
	}
	nodes := map[netip.Addr]bool{}
	for _, c := range r.status().Clusters {
		nodes[netip.MustParseAddrPort(c.Gateway).Addr()] = true
	}
	// The visitors of the ingress gateway use the same link, from another address.
	const sourceOffset, destinationOffset = 26, 30 // in an Ethernet frame with IPv4
	isNode := func(frame []byte, offset int) bool { return nodes[netip.AddrFrom4([4]byte(frame[offset:]))] }
	ctx, cancel := context.WithCancel(r.t.Context())
	count, between, done := 0, 0, make(chan error, 1)
	go func() {
		defer func() { _ = source.Close() }()
		for {
			p, err := source.Next(ctx)
			if err != nil {
				done <- err
				return
			}
			if len(p.Data) < destinationOffset+4 || !isNode(p.Data, sourceOffset) || !isNode(p.Data, destinationOffset) {
				continue
			}
			between++
			if bytes.Contains(p.Data, []byte(loadgen.Marker)) {
				count++
			}
		}
	}()
	return func() int {
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			r.t.Fatal(err)
		}
		if between == 0 && len(nodes) > 1 {
			r.t.Error("the capture saw no packet between clusters")
		}
		return count
	}
}

// keepLogs copies the logs, which go with the demo.
func (r *runner) keepLogs() {
	if r.Logs == "" {
		return
	}
	for _, c := range r.state.ClusterNames() {
		if err := os.CopyFS(filepath.Join(r.Logs, c), os.DirFS(filepath.Join(r.dir, c, "log"))); err != nil {
			r.t.Logf("keep the logs of %s: %v", c, err)
		}
	}
}
