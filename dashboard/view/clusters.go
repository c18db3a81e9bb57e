package view

import (
	"cmp"
	"math"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh/health"
)

// Map is who calls whom, cluster by cluster, in the last minute.
type Map struct {
	Clusters []Cluster `json:"clusters"`
	Roads    []Road    `json:"roads"`
	Rest     int       `json:"rest"` // how many more roads there are
	// Grouped: clusters are by region in Roads, but for those of the region that is looked at.
	Grouped bool `json:"grouped"`
}

// Cluster is a member as the one that was asked sees it, with the calls to its services.
type Cluster struct {
	Name            string   `json:"name"`
	Region          string   `json:"region"`
	Role            string   `json:"role"`
	State           string   `json:"state"`     // as isthmus cluster list says it
	Condition       string   `json:"condition"` // State as pages name it
	Self            bool     `json:"self"`
	Gateways        []string `json:"gateways"`
	LastSeenSeconds *float64 `json:"lastSeenSeconds"`
	RoundTripMs     *float64 `json:"roundTripMs"`
	DocumentSeq     uint64   `json:"documentSeq"`
	Health          Health   `json:"health"`
	AgeSeconds      *float64 `json:"ageSeconds"` // of Calls
	Calls
}

// Sizes of a picture.
const (
	// fewClusters are drawn one by one; more are by region, but those of the region that is looked at.
	fewClusters = 60
	mostRoads   = 400
)

// MapOf puts clusters and the calls between them together. Of many clusters those of one region are told apart. missed are the connections for
// which the gateway of the cluster that was asked found no server.
func MapOf(members *adminpb.ListClustersResponse, calls *adminpb.StatResponse, edges *adminpb.EdgesResponse, region string, missed uint64) Map {
	out := Map{Clusters: []Cluster{}, Grouped: len(members.GetClusters()) > fewClusters}
	stats := map[string][]*adminpb.Stat{}
	for _, s := range calls.GetStats() {
		stats[s.GetCluster()] = append(stats[s.GetCluster()], s)
	}
	for _, m := range members.GetClusters() {
		c := Cluster{
			Name: m.GetName(), Region: m.GetRegion(), Role: m.GetRole(), State: m.GetState(), Self: m.GetSelf(), Gateways: append([]string{}, m.GetGateways()...),
			LastSeenSeconds: new(tens(m.GetLastSeenSeconds())), DocumentSeq: m.GetDocumentSeq(),
		}
		if m.GetRoundTripMs() > 0 {
			c.RoundTripMs = new(math.Ceil(m.GetRoundTripMs()))
		}
		c.Condition, c.Health = ConditionOf(m)
		all := []Health{c.Health}
		for _, s := range stats[m.GetName()] {
			var state Health
			c.Calls, state = ofStats(s)
			if s.GetCalls() != nil {
				c.AgeSeconds = new(tens(s.GetAgeSeconds()))
			}
			all = append(all, state)
			if s.GetState() == "stale" {
				all = append(all, Stale)
			}
		}
		c.Health = worst(all...)
		out.Clusters = append(out.Clusters, c)
	}
	out.Roads, out.Rest = out.between(edges, region, missed)
	return out
}

// tens is an age in whole tens of seconds: where a thousand clusters are looked at, what is sent is what has changed.
func tens(seconds float64) float64 { return math.Floor(seconds/10) * 10 }

// between are the roads between places: clusters, or regions.
func (m *Map) between(edges *adminpb.EdgesResponse, region string, missed uint64) ([]Road, int) {
	place, gone, silent, self := map[string]string{}, map[string]bool{}, map[string]bool{}, ""
	for _, c := range m.Clusters {
		place[c.Name], gone[c.Name] = c.Name, c.Health == Down
		silent[c.Name] = c.Condition != "ready" && c.Condition != health.NoControlPlane
		if c.Self {
			self = c.Name
		}
		if m.Grouped && c.Region != region {
			place[c.Name] = "region/" + c.Region
		}
	}
	all := network{}
	for _, e := range edges.GetEdges() {
		from, to := e.GetSource().GetCluster(), e.GetDestination().GetCluster()
		if from == "" || to == "" {
			continue
		}
		s := all.add(cmp.Or(place[from], from), cmp.Or(place[to], to), e)
		s.stale = s.stale || silent[s.from] || silent[s.to]
		s.misses = s.misses || missed > 0 && to == self
	}
	return all.roads(mostRoads, func(place string) bool { return gone[place] })
}

// ConditionOf returns what pages call a member's state, and its health.
func ConditionOf(m *adminpb.Cluster) (string, Health) {
	switch condition := health.Condition(m.GetState(), m.GetGatewayUp()); condition {
	case "ready":
		return condition, Well
	case "suspect", health.NoControlPlane:
		return condition, Degraded
	default:
		return condition, Down
	}
}
