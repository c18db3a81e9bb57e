package inspection

import (
	"strconv"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/mesh"
)

type responses = map[mesh.ClusterName]*peerrpc.ListClientsResponse

var batchReport = responses{"west": {Clients: []*peerrpc.ServiceClient{
	{Namespace: "bank", ServiceAccount: "batch", ServedIn: "west", Served: 1},
}}}

func TestSilentMemberKeepsItsClients(t *testing.T) {
	var last lastReports
	began := time.Now()
	for _, step := range []struct {
		why, service        string
		after               time.Duration
		fresh               responses
		clients, remembered int
	}{
		{"a report", "reviews", 0, batchReport, 1, 0},
		{"no response", "reviews", time.Minute, nil, 1, 1},
		{"another service", "ratings", time.Minute, nil, 0, 0},
		{"the report is older than the window", "reviews", time.Hour, nil, 0, 0},
		{"a new report", "reviews", time.Hour, batchReport, 1, 0},
		{"the grant is revoked", "reviews", time.Hour, responses{"west": {Hidden: true}}, 0, 0},
		{"no response after the revocation", "reviews", time.Hour, nil, 0, 0},
	} {
		q := &peerrpc.ListClientsRequest{Namespace: "shop", Name: step.service, WindowMs: time.Hour.Milliseconds()}
		all, remembered := last.complete(began.Add(step.after), []mesh.ClusterName{"west"}, q, step.fresh)
		if len(all["west"].GetClients()) != step.clients || len(remembered) != step.remembered {
			t.Errorf("%s: reports %v, remembered %v", step.why, all, remembered)
		}
	}
}

func TestLastReportsDropTheOldest(t *testing.T) {
	const services = maxLastBytes / reportOverhead
	var last lastReports
	remembers := func(service int, fresh responses) bool {
		q := &peerrpc.ListClientsRequest{Namespace: "shop", Name: strconv.Itoa(service), WindowMs: time.Hour.Milliseconds()}
		_, remembered := last.complete(time.Now(), []mesh.ClusterName{"west"}, q, fresh)
		return len(remembered) > 0
	}
	for service := range services {
		remembers(service, batchReport)
	}
	if oldest, newest := remembers(0, nil), remembers(services-1, nil); oldest || !newest {
		t.Errorf("oldest retained: %t, newest retained: %t", oldest, newest)
	}
}
