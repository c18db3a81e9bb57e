package history

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/mesh"
)

const (
	// maxAskAll is the size up to which all members are asked. In a larger federation only exporters are, which keeps streams few.
	maxAskAll = 16
	maxURL    = 300
	// maxSkew is how far ahead of this cluster's clock a member's times may be.
	maxSkew = 24 * time.Hour
)

var (
	// dashboardURL accepts what the Helm chart accepts for dashboard.externalURL, in lower case.
	dashboardURL = regexp.MustCompile(`^(https?://([-\w.~\pL]+|\[[0-9a-f.]*:[0-9a-f:.]+\])(:\d*)?)/*\??#?$`)
	// plainName matches kinds, object names and label values.
	plainName = regexp.MustCompile(`^[-\w.]{0,253}$`)
)

// ParseDashboardURL returns the address of a dashboard as SCHEME://HOST.
func ParseDashboardURL(text string) (string, error) {
	if len(text) <= maxURL {
		if match := dashboardURL.FindStringSubmatch(strings.ToLower(text)); match != nil {
			return match[1], nil
		}
	}
	return "", fmt.Errorf("%.80q must be https://HOST or http://HOST, without a path, in at most %d bytes", text, maxURL)
}

// ChangeCollector combines this cluster's report with those of other members.
type ChangeCollector struct {
	ChangeReporter
	// Ask omits the members that do not respond.
	Ask func(context.Context, []mesh.ClusterName, *adminrpc.ChangesRequest) map[mesh.ClusterName]*adminrpc.ChangeReport
}

// Collect lists this cluster, every exporter, and the other members that report a change.
func (c ChangeCollector) Collect(ctx context.Context, q *adminrpc.ChangesRequest) *adminrpc.ServiceChangesResponse {
	s := c.Snapshot()
	if then, err := c.History.At(time.UnixMilli(q.GetAtUnixMs())); err == nil {
		s = then.Snapshot // for the exporters of that time
	}
	local := &adminrpc.ClusterChanges{Local: true, Report: c.report(q, walk{granted: func(string) bool { return true }})}
	out := &adminrpc.ServiceChangesResponse{Clusters: []*adminrpc.ClusterChanges{local}}
	if s.Trust == nil {
		return out
	}
	imported := s.Imports.At(serviceOf(q))
	exports := func(member mesh.ClusterName) bool { return imported != nil && imported.Exporter(member) != nil }
	local.Cluster, local.Exporter = string(s.Trust.Self), exports(s.Trust.Self)
	var members []mesh.ClusterName
	for _, m := range s.Trust.Members {
		if m.Name != s.Trust.Self && (exports(m.Name) || len(s.Trust.Members) <= maxAskAll) {
			members = append(members, m.Name)
		}
	}
	slices.Sort(members)
	reports := c.Ask(ctx, members, q)
	for _, member := range members {
		report := sanitize(reports[member], q, time.Now())
		if exports(member) || len(report.GetChanges()) > 0 {
			one := &adminrpc.ClusterChanges{Cluster: string(member), Exporter: exports(member), Report: report}
			out.Clusters = append(out.Clusters, one)
		}
	}
	numberVariants(out.Clusters)
	return out
}

// sanitize copies the well-formed parts of a member's report, which is untrusted. It returns nil for nil.
func sanitize(in *adminrpc.ChangeReport, q *adminrpc.ChangesRequest, now time.Time) *adminrpc.ChangeReport {
	if in == nil {
		return nil
	}
	out := &adminrpc.ChangeReport{Granted: in.GetGranted(), Routes: in.GetRoutes(), Mtls: in.GetMtls(), Policies: in.GetPolicies()}
	if url, err := ParseDashboardURL(in.GetDashboardUrl()); err == nil {
		out.DashboardUrl = url
	}
	plausible := func(ms int64) bool { return ms > 0 && ms < now.Add(maxSkew).UnixMilli() }
	if plausible(in.GetSinceUnixMs()) {
		out.SinceUnixMs = in.GetSinceUnixMs()
	}
	if plausible(in.GetUntilUnixMs()) {
		out.UntilUnixMs = in.GetUntilUnixMs()
	}
	for _, c := range in.GetChanges()[:min(len(in.GetChanges()), limitOf(q))] {
		names := []string{c.GetKind(), c.GetNamespace(), c.GetName(), c.GetVersion(), c.GetRevision()}
		known := c.GetAction() >= adminrpc.ServiceChange_ADDED && c.GetAction() <= adminrpc.ServiceChange_REMOVED
		if known && plausible(c.GetUnixMs()) && !slices.ContainsFunc(names, func(n string) bool { return !plainName.MatchString(n) }) {
			c.ProtoReflect().SetUnknown(nil)
			c.Before, c.After = event.CleanSummary(c.GetBefore()), event.CleanSummary(c.GetAfter())
			out.Changes = append(out.Changes, c)
		}
	}
	return out
}

// numberVariants replaces the exporters' hashes by 1, 2, ..., so that no hash leaves the control plane through the admin API.
func numberVariants(clusters []*adminrpc.ClusterChanges) {
	var seen [3][]uint32
	for _, c := range clusters {
		if c.GetReport() == nil {
			continue
		}
		for i, value := range []*uint32{&c.Report.Routes, &c.Report.Mtls, &c.Report.Policies} {
			if !c.GetExporter() || *value == 0 {
				*value = 0
				continue
			}
			if !slices.Contains(seen[i], *value) {
				seen[i] = append(seen[i], *value)
			}
			*value = uint32(slices.Index(seen[i], *value) + 1)
		}
	}
}
