package meshtest

import "isthmus.dev/isthmus/xds"

// firstRequests starts a stream. A proxy that loads hosts on demand requests them first, as an agent does.
func (p *Proxy) firstRequests(client *xds.Client) []xds.Request {
	if p.config.OnDemand == nil {
		return client.Connect()
	}
	client.Subscribe(xds.OnDemandType, xds.Wildcard)
	requests := client.Connect()
	hosts := requests[len(requests)-1]
	hosts.Subscribe = append(hosts.Subscribe, p.config.OnDemand...)
	return append([]xds.Request{hosts}, requests[:len(requests)-1]...)
}
