package stat

import (
	"cmp"
	"maps"
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Only the proxy that denies a call knows that it did, so denials take no part in matching the two ends. This file adds them to
// the edges that are matched.

// mostCauses limits each list of causes in one API message. The totals include the others.
const mostCauses = 10

// DenialSum counts denials by client and cause. It is nil if there are none.
type DenialSum map[denialKey]uint64

type denialKey struct {
	source traffic.Party
	denial.Cause
	dryRun bool
}

// plus adds n denials, and returns the sum, which may be new.
func (s DenialSum) plus(k denialKey, n uint64) DenialSum {
	if n == 0 {
		return s
	}
	if s == nil {
		s = DenialSum{}
	}
	s[k] += n
	return s
}

// merge adds o, and returns the sum, which may be new.
func (s DenialSum) merge(o DenialSum) DenialSum {
	for k, n := range o {
		s = s.plus(k, n)
	}
	return s
}

// addTo adds the totals to c.
func (s DenialSum) addTo(c *health.Calls) {
	for k, n := range s {
		if k.dryRun {
			c.WouldDeny += n
		} else {
			c.Deny(k.Reason, n)
		}
	}
}

// Message returns the sum as the admin API has it, or nil if there are no denials.
func (s DenialSum) Message() *adminpb.Denials {
	if s == nil {
		return nil
	}
	var all health.Calls
	s.addTo(&all)
	out := &adminpb.Denials{Denied: all.Denied, RateLimited: all.RateLimited, MtlsFailed: all.MTLSFailed, WouldDeny: all.WouldDeny}
	for _, k := range slices.SortedFunc(maps.Keys(s), func(a, b denialKey) int {
		return cmp.Or(cmp.Compare(s[b], s[a]), cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Policy, b.Policy),
			cmp.Compare(a.source.Cluster, b.source.Cluster), cmp.Compare(a.source.Principal, b.source.Principal),
			cmp.Compare(a.source.Workload, b.source.Workload))
	}) {
		list, from := &out.Causes, k.source
		if k.dryRun {
			list = &out.DryRun
		}
		if len(*list) < mostCauses {
			*list = append(*list, &adminpb.Denial{
				Source: &adminpb.Party{Cluster: string(from.Cluster), Namespace: from.Namespace, Workload: from.Workload, Principal: from.Principal},
				Reason: string(k.Reason), Policy: k.Policy, Number: s[k],
			})
		}
	}
	return out
}

// addRow adds the denials of a row, and returns the sum, which may be new.
func (s DenialSum) addRow(r *telemetry.Row) DenialSum {
	client := r.Source
	client.App, client.Version = "", ""
	return s.plus(denialKey{client, r.Denial, false}, r.Denied).plus(denialKey{client, r.Denial, true}, r.WouldDeny)
}

// DenialsByClient returns the denied requests of each workload in this cluster, wherever they were denied.
func DenialsByClient(w telemetry.Window) map[Service]DenialSum {
	out := map[Service]DenialSum{}
	for r := range w.Rows() {
		if client := (Service{r.Source.Namespace, r.Source.Workload}); r.Denial.Reason != "" && r.Source.Cluster == w.Self {
			out[client] = out[client].addRow(r)
		}
	}
	return out
}

// clientKey is an identity's calls to one service in one cluster.
type clientKey struct {
	principal string
	on        road
}

// clients returns the workload of each identity that opened TCP connections, because the server that denies one knows only
// the identity. The workload is empty if several share the identity.
func clients(w telemetry.Window) map[clientKey]traffic.Party {
	out := map[clientKey]traffic.Party{}
	for r := range w.Rows() {
		if r.Reporter != traffic.Source || r.Source.Principal == "" || r.Protocol.IsHTTP() {
			continue
		}
		key := clientKey{r.Source.Principal, road{r.Source.Cluster, r.Destination.Cluster, ServiceOf(cmp.Or(r.Backend, r.Service))}}
		client := r.Source
		if known, found := out[key]; found && known.Workload != client.Workload {
			client.Workload = ""
		}
		if known, found := out[key]; found && known.App != client.App {
			client.App = ""
		}
		out[key] = client
	}
	return out
}

// deny adds denials to the sides that become edges. Those that match no client, or several, get a side without calls.
func (f *folded) deny(w telemetry.Window, level Level) {
	if len(f.denials) == 0 {
		return
	}
	known, identities := roadsOf(f.edges), map[clientKey]traffic.Party(nil)
	for i := range f.denials {
		r := &f.denials[i]
		if from := &r.Source; from.Workload == "" && from.Principal != "" {
			if identities == nil {
				identities = clients(w)
			}
			client := identities[clientKey{from.Principal, road{from.Cluster, r.Destination.Cluster, ServiceOf(r.Service)}}]
			from.Workload, from.App = client.Workload, client.App
		}
		k, client := level.ends(&r.Series), r.Source
		same := known.ofOneClient(k)
		if len(same) == 0 {
			same = []ends{k}
			f.edges[k] = cmp.Or(f.edges[k], &side{from: r.From})
		}
		if named := same[0].source.Value(); level == ByWorkload && client.Workload == "" {
			client.Namespace, client.Workload = cmp.Or(client.Namespace, named.namespace), named.workload
		}
		client.App, client.Version = "", ""
		f.divide(same, denialKey{client, r.Denial, false}, r.Denied)
		f.divide(same, denialKey{client, r.Denial, true}, r.WouldDeny)
	}
}

// ofOneClient returns the edges that can have the calls k, sorted, or nil if they are those of several clients.
func (r roads) ofOneClient(k ends) []ends {
	same := slices.DeleteFunc(r.like(k), func(o ends) bool { return o.service != k.service })
	prefer := func(exact func(ends) bool) {
		if slices.ContainsFunc(same, exact) {
			same = slices.DeleteFunc(same, func(o ends) bool { return !exact(o) })
		}
	}
	prefer(func(o ends) bool { return o.source == k.source })
	prefer(func(o ends) bool { return o.destination == k.destination && o.destination.Value().workload != "" })
	prefer(func(o ends) bool { return o.protocol == k.protocol })
	if slices.ContainsFunc(same, func(o ends) bool { return o.source != same[0].source }) {
		return nil
	}
	slices.SortFunc(same, func(a, b ends) int {
		return cmp.Compare(a.destination.Value().workload, b.destination.Value().workload)
	})
	return same
}

// divide shares n denials among one client's edges, because another cluster does not report which of its workloads denied
// them. An edge's share is that of its responses that look like denials, or else that of its calls.
func (f *folded) divide(among []ends, k denialKey, n uint64) {
	bySuspects := !k.dryRun && slices.ContainsFunc(among, func(e ends) bool { return f.edges[e].suspects > 0 })
	weights, total := make([]uint64, len(among)), uint64(0) // running totals, so that the rounded shares add up to n
	for i, e := range among {
		if bySuspects {
			total += f.edges[e].suspects
		} else {
			total += health.Unpack(f.edges[e].counted).Number
		}
		weights[i] = total
	}
	given := uint64(0)
	for i, e := range among {
		upTo := n
		if weights[i] < total {
			upTo = uint64(float64(n) * float64(weights[i]) / float64(total))
		}
		f.edges[e].denials, given = f.edges[e].denials.plus(k, upTo-given), upTo
	}
}

// suspect reports whether a series has a status with which proxies deny requests. Applications use them too.
func suspect(s *traffic.Series) bool {
	return slices.Contains([]uint16{401, 403, 429}, s.Code) || slices.Contains([]string{"7", "8", "16"}, s.GRPC)
}
