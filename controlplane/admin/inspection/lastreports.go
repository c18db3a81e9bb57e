package inspection

import (
	"container/list"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/mesh"
)

const (
	// maxLastBytes limits the reports that are retained. The oldest are dropped first.
	maxLastBytes = 4 << 20
	// reportOverhead is about what a retained report costs in addition to its encoding.
	reportOverhead = 512
)

// lastReports retains each member's latest report, so that its clients stay listed while it does not respond.
// The zero value is ready to use.
type lastReports struct {
	mu      sync.Mutex
	byKey   map[reportKey]*list.Element
	byAge   list.List // of lastReport, oldest first
	charged int
}

type reportKey struct {
	member   mesh.ClusterName
	service  mesh.ServiceName
	windowMs int64
}

type lastReport struct {
	key     reportKey
	at      time.Time
	encoded []byte
}

// complete retains the members' new reports, and adds the last report of each member that sent none, if that report
// overlaps the window. It also returns the names of those members.
func (l *lastReports) complete(now time.Time, members []mesh.ClusterName, q *peerrpc.ListClientsRequest,
	fresh map[mesh.ClusterName]*peerrpc.ListClientsResponse,
) (all map[mesh.ClusterName]*peerrpc.ListClientsResponse, remembered []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	all = map[mesh.ClusterName]*peerrpc.ListClientsResponse{}
	for _, member := range members {
		key := reportKey{member, mesh.ServiceName{Namespace: q.GetNamespace(), Name: q.GetName()}, q.GetWindowMs()}
		if response := fresh[member]; response != nil {
			all[member] = response
			l.retain(key, now, response)
		} else if element := l.byKey[key]; element != nil {
			last, response := element.Value.(lastReport), &peerrpc.ListClientsResponse{}
			if now.Sub(last.at).Milliseconds() < key.windowMs && proto.Unmarshal(last.encoded, response) == nil {
				all[member], remembered = response, append(remembered, string(member))
			}
		}
	}
	return all, remembered
}

func (l *lastReports) retain(key reportKey, now time.Time, response *peerrpc.ListClientsResponse) {
	if element := l.byKey[key]; element != nil {
		l.drop(element)
	}
	encoded, err := proto.Marshal(response)
	if err != nil || response.GetHidden() {
		return
	}
	if l.byKey == nil {
		l.byKey = map[reportKey]*list.Element{}
	}
	l.byKey[key] = l.byAge.PushBack(lastReport{key, now, encoded})
	for l.charged += len(encoded) + reportOverhead; l.charged > maxLastBytes; {
		l.drop(l.byAge.Front())
	}
}

func (l *lastReports) drop(element *list.Element) {
	last := l.byAge.Remove(element).(lastReport)
	delete(l.byKey, last.key)
	l.charged -= len(last.encoded) + reportOverhead
}
