package translate_test

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/allocate"
	. "isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// BenchmarkCounting is the processor time that a request costs the sidecars of both ends, beside the same two that count nothing and tell
// nobody. Both pairs are measured in turn: the ratio holds on a busy machine, the times do not.
func BenchmarkCounting(b *testing.B) {
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: 8}}
	defer client.CloseIdleConnections()
	pair := func(pod int, counts *counts) func() time.Duration {
		l := newLab(b)
		l.counts, l.uncounted = counts, counts == nil
		west := l.cluster("west", podIP(pod))
		west.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.LocalHost()})
		l.server(west, 0)
		addr := l.client(west)[RouteName(reviews.LocalHost(), 8080)]
		return func() time.Duration { return l.cost(b, client, 200, addr, nil, "client", "west-0") }
	}
	inTurn(b, 201, "uncounted", pair(1, &counts{all: map[traffic.Series]*traffic.Counts{}}), pair(2, nil))
}

// uncounted takes all out of a sidecar's listeners that is there to count calls.
func uncounted(listeners []object) {
	ours := func(part any) bool {
		o := part.(object)
		return o["name"] == "isthmus.count" || isEntries(part) || o["objectKey"] == "isthmus.said"
	}
	for _, l := range listeners {
		rewrite(l, func(key string, v any) (string, any) {
			if parts, ok := v.(object); ok {
				for name, part := range parts {
					switch all, _ := part.([]any); {
					case name == "requestHeadersToAdd" || name == "requestHeadersToRemove":
						delete(parts, name)
					case slices.Contains([]string{"mutations", "onRequestHeaders"}, name):
						parts[name] = slices.DeleteFunc(all, ours)
					}
				}
			}
			return key, v
		})
		withoutLogs(l, ours)
	}
}
