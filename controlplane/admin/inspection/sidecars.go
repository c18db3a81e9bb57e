package inspection

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// This file asks sidecars for what the control plane's metrics lack.

const (
	sidecarsTimeout = 2 * time.Second
	sidecarsAtOnce  = 16
	// maxSidecarBytes limits one sidecar's response, before and after decompression.
	maxSidecarBytes = 16 << 20
)

// askSidecars decodes each sidecar's JSON response about a subject. The result omits the sidecars that fail or do not respond in time.
func askSidecars[T any](ctx context.Context, s *Server, instances []*mesh.Workload, subject workloadpb.Subject) map[*mesh.Workload]T {
	ctx, cancel := context.WithTimeout(ctx, sidecarsTimeout)
	defer cancel()
	var mu sync.Mutex // guards out
	out := map[*mesh.Workload]T{}
	var group errgroup.Group
	group.SetLimit(sidecarsAtOnce)
	for _, w := range instances {
		group.Go(func() error {
			var zipped bytes.Buffer
			id := mesh.ProxyID{Kind: w.Kind(), Namespace: w.Name.Namespace, Instance: w.Name.Name}
			err := s.Inspect(ctx, id, &workloadpb.Question{Subject: subject}, func(part []byte) error {
				zipped.Write(part)
				if zipped.Len() > maxSidecarBytes {
					return errors.New("the response is too large")
				}
				return nil
			})
			if err != nil {
				return err
			}
			text, err := gzip.NewReader(&zipped)
			if err != nil {
				return err
			}
			var response T
			if err := json.NewDecoder(io.LimitReader(text, maxSidecarBytes)).Decode(&response); err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			out[w] = response
			return nil
		})
	}
	_ = group.Wait() // the callers report the sidecars that are missing
	return out
}

// earlierRow is a series that a sidecar last counted before this control plane started.
type earlierRow struct {
	telemetry.Row
	last time.Time
}

// observation is the traffic that is known for some of this cluster's sidecars.
type observation struct {
	window  telemetry.Window
	earlier []earlierRow
	// forgetful are the connected sidecars that did not report their earlier clients.
	forgetful []*mesh.Workload
}

func (o observation) rows(yield func(*telemetry.Row) bool) {
	for row := range o.window.Rows() {
		if !yield(row) {
			return
		}
	}
	for i := range o.earlier {
		if !yield(&o.earlier[i].Row) {
			return
		}
	}
}

// period is how far back the rows go.
func (o observation) period(now time.Time) time.Duration {
	period := o.window.Span
	for i := range o.earlier {
		period = max(period, now.Sub(o.earlier[i].last))
	}
	return period
}

// recall completes a window that begins before this control plane started. Metrics are in memory, so a restart or a change of leader
// loses them, but each agent still knows whom its sidecar has served.
func (s *Server) recall(ctx context.Context, w telemetry.Window, from time.Time, instances []*mesh.Workload) observation {
	out, online := observation{window: w}, connected(s.Proxies())
	if time.Since(s.Started) > retention {
		s.recalled.Clear()
	}
	if s.Inspect == nil || !from.Before(s.Started) || w.Span > time.Since(s.Started) { // the last: Prometheus has completed it
		return out
	}
	instances = slices.DeleteFunc(slices.Clone(instances), func(i *mesh.Workload) bool { return !online[i.Name.String()] })
	unasked := slices.DeleteFunc(slices.Clone(instances), func(i *mesh.Workload) bool {
		_, known := s.recalled.Load(i.Name)
		return known
	})
	asked := time.Now()
	for instance, all := range askSidecars[[]traffic.Recent](ctx, s, unasked, workloadpb.Subject_SUBJECT_CLIENTS) {
		var rows []earlierRow
		for _, r := range all {
			row := earlierRow{last: asked.Add(-time.Duration(r.IdleMs) * time.Millisecond)}
			row.From, row.Series = w.Self, r.Series
			row.Reporter, row.Destination = traffic.Destination, traffic.Of(w.Self, instance)
			row.Counts = traffic.Counts{Requests: one(r.Requests), Opened: one(r.Opened), Denied: one(r.Denied)}
			if row.last.Before(s.Started) && row.Validate() == nil {
				rows = append(rows, row)
			}
		}
		s.recalled.Store(instance.Name, rows)
	}
	for _, instance := range instances {
		rows, known := s.recalled.Load(instance.Name)
		if !known {
			out.forgetful = append(out.forgetful, instance)
			continue
		}
		out.earlier = append(out.earlier, rows.([]earlierRow)...)
	}
	out.earlier = slices.DeleteFunc(out.earlier, func(r earlierRow) bool { return r.last.Before(from) })
	return out
}

func one(happened bool) uint64 {
	if happened {
		return 1
	}
	return 0
}
