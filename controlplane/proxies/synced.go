package proxies

import (
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
)

// Synced tells whether a proxy has taken everything that there is for it.
func Synced(p *adminpb.Proxy) bool {
	return !slices.ContainsFunc([]*adminpb.ProxyType{p.GetClusters(), p.GetListeners(), p.GetRoutes(), p.GetEndpoints(), p.GetSecrets()}, func(t *adminpb.ProxyType) bool {
		return t != nil && !t.GetSynced()
	})
}
