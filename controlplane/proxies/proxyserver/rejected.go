package proxyserver

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"isthmus.dev/isthmus/controlplane/proxies/quarantine"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
)

// reportInterval is the least time between two updates of the findings, however often proxies report.
const reportInterval = time.Second

// reportRejected gives a finding to each object that a proxy of any replica has rejected, until ctx ends.
func (l *Leader) reportRejected(ctx context.Context) error {
	last := map[mesh.ObjectName][]mesh.Finding{}
	for changed := l.XDS.WatchStandings(ctx); backoff.Sleep(ctx, reportInterval); {
		if len(last) == 0 {
			<-changed
		}
		byProxy := map[string][]quarantine.Rejection{}
		for _, p := range l.XDS.Status() {
			if p.Connected && len(p.Rejected) > 0 {
				byProxy[p.ID.Namespace+"/"+p.ID.Instance] = p.Rejected
			}
		}
		if findings := quarantine.Findings(byProxy); !reflect.DeepEqual(findings, last) {
			last = findings
			err := l.config.State.Send(ctx, mesh.SetRejected{Findings: findings})
			if err != nil && ctx.Err() == nil {
				return fmt.Errorf("report rejected objects: %w", err)
			}
		}
	}
	return nil
}
