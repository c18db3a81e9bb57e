package view

import (
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
)

// Loss is something that may be taken away.
type Loss struct {
	Change string `json:"change"` // as --if takes it
	Text   string `json:"text"`
}

// Losses are what could be lost, by kind.
type Losses struct {
	Clusters  []Loss `json:"clusters"`
	Zones     []Loss `json:"zones"`
	Gateways  []Loss `json:"gateways"`
	Links     []Loss `json:"links"` // of the cluster that is asked: others do not carry its calls
	Evictions []Loss `json:"evictions"`
}

// LossesOf finds them: zones are those where services are.
func LossesOf(members *adminpb.ListClustersResponse, services *adminpb.ListServicesResponse) Losses {
	out, self := Losses{[]Loss{}, []Loss{}, []Loss{}, []Loss{}, []Loss{}}, ""
	for _, c := range members.GetClusters() {
		if c.GetSelf() {
			self = c.GetName()
		}
	}
	for _, c := range members.GetClusters() {
		if name := c.GetName(); !c.GetSelf() {
			out.Clusters = append(out.Clusters, Loss{"cluster:" + name + "=gone", name})
			out.Gateways = append(out.Gateways, Loss{"gateway:" + name + "=gone", name})
			out.Links = append(out.Links, Loss{"link:" + self + "-" + name + "=cut", self + " – " + name})
			out.Evictions = append(out.Evictions, Loss{"evict:" + name, name})
		}
	}
	zones := map[string]bool{}
	for _, s := range services.GetServices() {
		for _, c := range s.GetClusters() {
			for locality := range c.GetLocalities() {
				if _, zone, _ := strings.Cut(locality, "/"); zone != "" {
					zones[c.GetName()+"/"+zone] = true
				}
			}
		}
	}
	for _, zone := range slices.Sorted(maps.Keys(zones)) {
		out.Zones = append(out.Zones, Loss{"zone:" + zone + "=gone", zone})
	}
	return out
}
