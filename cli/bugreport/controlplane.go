package bugreport

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"isthmus.dev/isthmus/internal/exit"
)

// controlPlane is one cluster's admin API.
type controlPlane struct {
	dir   string   // in the archive
	flags []string // that select it
}

// stateCommands describe a cluster, by the names of their files. None changes the mesh or prints a credential.
var stateCommands = [][2]string{
	{"status.txt", "cluster status"},
	{"clusters.txt", "cluster list -o wide"},
	{"trust.txt", "trust status -o wide"},
	{"services.txt", "service list -A -o wide"},
	{"machines.txt", "machine list -o wide"},
	{"proxies.json", "proxy status -o json"},
	{"resources.json", "get all -A -o json"},
	{"findings.txt", "analyze -A"},
	{"events.txt", "events -A"},
	{"traffic.txt", "stat service -A --window 5m"},
	{"goroutines.txt", "pprof goroutine --text"},
	{"heap.txt", "pprof heap --text"},
}

// command returns an item with the output of an isthmus command. For text, that includes its messages.
func (r *report) command(name string, flags []string, line string, args ...string) item {
	return item{name, func(ctx context.Context, w io.Writer) error {
		var messages bytes.Buffer
		code := r.config.Run(ctx, slices.Concat(flags, strings.Fields(line), args), w, &messages)
		isVerdict := code == exit.Findings || code == exit.Failed && strings.HasPrefix(line, "check")
		if code != exit.Done && !isVerdict {
			return fmt.Errorf("exit code %d: %s", code, &messages)
		}
		if isDocument(name) {
			return nil
		}
		_, err := messages.WriteTo(w)
		return err
	}}
}

// collectControlPlane collects a cluster's state. It returns the items with its proxies' configuration.
func (r *report) collectControlPlane(ctx context.Context, plane controlPlane) []item {
	const probeTimeout, checkTimeout = "--timeout=10s", "--timeout=15s" // below itemTimeout, so that the commands report the cause
	r.run(ctx,
		r.command(plane.dir+"/version.json", plane.flags, "version -o json", probeTimeout),
		r.command(plane.dir+"/check.txt", plane.flags, "check --no-canary -o wide", checkTimeout))
	var versions struct{ ControlPlane *struct{} }
	if json.Unmarshal(r.file(plane.dir+"/version.json"), &versions) != nil || versions.ControlPlane == nil {
		r.fail(plane.dir, errors.New("no control plane responded, so its state and its proxies' configuration are missing; see check.txt"))
		return nil
	}
	var items []item
	for _, c := range stateCommands {
		items = append(items, r.command(plane.dir+"/"+c[0], plane.flags, c[1]))
	}
	r.run(ctx, items...)

	items = nil
	for _, instance := range r.chooseProxies(plane.dir) {
		dir := plane.dir + "/proxies/" + instance
		items = append(items,
			r.command(dir+"/endpoints.txt", plane.flags, "proxy config endpoint -o wide --", instance),
			r.command(dir+"/certificates.txt", plane.flags, "proxy config secret -o wide --", instance),
			r.command(dir+"/config.json", plane.flags, "proxy config all -o json --", instance))
	}
	return items
}

// proxyStatus is a part of the output of `isthmus proxy status`.
type proxyStatus struct {
	Instance, Kind                         string
	Connected                              bool
	Nack                                   string
	Clusters, Listeners, Routes, Endpoints struct{ Synced bool }
}

// urgency is lowest for the proxies that most likely explain a fault.
func (p proxyStatus) urgency() int {
	switch {
	case p.Nack != "":
		return 0
	case p.Kind != "sidecar":
		return 1
	case !p.Clusters.Synced || !p.Listeners.Synced || !p.Routes.Synced || !p.Endpoints.Synced:
		return 2
	}
	return 3
}

// chooseProxies returns the connected proxies whose configuration is collected, as NAMESPACE/NAME.
func (r *report) chooseProxies(dir string) []string {
	var list struct{ Items []proxyStatus }
	if json.Unmarshal(r.file(dir+"/proxies.json"), &list) != nil {
		return nil // the command's failure is recorded
	}
	slices.SortFunc(list.Items, func(a, b proxyStatus) int {
		return cmp.Or(cmp.Compare(a.urgency(), b.urgency()), cmp.Compare(a.Instance, b.Instance))
	})
	var instances []string
	for _, p := range list.Items {
		if p.Connected && (r.namespace == "" || strings.HasPrefix(p.Instance, r.namespace+"/")) {
			instances = append(instances, p.Instance)
		}
	}
	return firstOf(r, dir+"/proxies", instances, r.proxies, "use -n or --proxies")
}

// firstOf returns the first n of a list, and records how many it omits.
func firstOf[T any](r *report, name string, list []T, n int, fix string) []T {
	if len(list) > n {
		r.fail(name, fmt.Errorf("%d of %d omitted; %s", len(list)-n, len(list), fix))
	}
	return list[:min(n, len(list))]
}
