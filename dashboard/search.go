package dashboard

import (
	"context"
	"sync"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/dashboard/view"
)

// indexLasts is how long what can be found is remembered: who writes a word asks at each letter.
const indexLasts = 5 * time.Second

// finder finds anything by words.
type finder struct {
	mu   sync.Mutex // guards the rest, and lets one ask for all
	now  *view.Index
	made time.Time
	at   int64 // see ask
}

func (f *finder) index(ctx context.Context, c clients, at int64) (*view.Index, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.now != nil && f.at == at && time.Since(f.made) < indexLasts {
		return f.now, nil
	}
	services, err := c.mesh.ListServices(ctx, &adminpb.ListServicesRequest{})
	if err != nil {
		return nil, err
	}
	// The others are worth less than an answer: a control plane that does not have one has the rest.
	members, _ := c.federation.ListClusters(ctx, &adminpb.ListClustersRequest{})
	proxies, _ := c.mesh.ProxyStatus(ctx, &adminpb.ProxyStatusRequest{})
	routes, _ := c.mesh.ListRoutes(ctx, &adminpb.ListRoutesRequest{})
	findings, _ := c.config.Analyze(ctx, &adminpb.AnalyzeRequest{})
	events, _ := eventsOf(ctx, c, &adminpb.EventsRequest{})
	f.now, f.made, f.at = view.IndexOf(services, members, proxies, routes, findings, events), time.Now(), at
	return f.now, nil
}

// readSearch finds what has the words q.
func readSearch(ctx context.Context, c clients, a ask) (any, error) {
	q := a.said()
	index, err := c.finder.index(ctx, c, a.at)
	if err != nil {
		return nil, err
	}
	return index.Find(q.Get("q")), nil
}
