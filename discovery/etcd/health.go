package etcd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/limits"
)

// healthTimeout limits the requests of Health, which run in parallel.
const healthTimeout = 2 * time.Second

// Health checks an external cluster: its members, its quorum, its alarms and each endpoint. The check has no ID.
// [ExternalConfig.Limits] has its size.
func (s *Store) Health(ctx context.Context) health.Check {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	endpoints := s.client.Endpoints()
	statuses := make([]*clientv3.StatusResponse, len(endpoints))
	quorum, voters := make([]bool, len(endpoints)), make([]int, len(endpoints))
	var requests sync.WaitGroup
	for i, endpoint := range endpoints {
		requests.Go(func() { statuses[i], _ = s.client.Status(ctx, endpoint) })
		requests.Go(func() { voters[i] = s.voters(ctx) })
		requests.Go(func() { // once for each member, because one may hang
			_, err := s.client.Get(ctx, formatKey)
			quorum[i] = err == nil
		})
	}
	requests.Wait()
	check := judge(endpoints, statuses, slices.Contains(quorum, true))
	if i := slices.IndexFunc(voters, func(n int) bool { return n > 0 }); i >= 0 {
		check.Message += fmt.Sprintf(" (voting members: %d, quorum: %d)", voters[i], voters[i]/2+1)
	}
	return check
}

// voters counts the cluster's voting members, which the endpoints need not list. It returns 0 if etcd does not respond.
func (s *Store) voters(ctx context.Context) (n int) {
	list, err := s.client.MemberList(ctx)
	if err != nil {
		return 0
	}
	for _, member := range list.Members {
		if !member.IsLearner {
			n++
		}
	}
	return n
}

// judge makes the check. The status of an endpoint that did not respond is nil.
func judge(endpoints []string, statuses []*clientv3.StatusResponse, quorum bool) health.Check {
	var down, alarms []string
	for i, status := range statuses {
		if status == nil || status.Leader == 0 {
			down = append(down, endpoints[i])
			continue
		}
		for _, alarm := range status.Errors {
			alarms = append(alarms, strings.Join(strings.Fields(alarm), " "))
		}
	}
	slices.Sort(alarms)
	healthy := fmt.Sprintf("%d of %d etcd endpoints are healthy", len(endpoints)-len(down), len(endpoints))
	switch {
	case !quorum:
		return health.Check{Status: health.Fail, Message: "etcd has no quorum or is unreachable, so changes are rejected: " + healthy,
			Hint: "start the etcd members that are down (etcdctl endpoint status --cluster); running workloads keep their configuration"}
	case len(alarms) > 0:
		return health.Check{Status: health.Fail, Message: "etcd has raised alarms, so changes are rejected: " + strings.Join(slices.Compact(alarms), "; "),
			Hint: "for NOSPACE, " + limits.ExternalEtcd.Fix}
	case len(down) > 0:
		return health.Check{Status: health.Warn, Message: healthy + "; down or without a leader: " + strings.Join(down, ", "),
			Hint: "repair these members before another one fails, or correct --etcd-endpoints"}
	}
	return health.Check{Status: health.OK, Message: "the registry is an external etcd; " + healthy}
}
