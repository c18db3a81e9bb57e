package translate

import (
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// ServiceNamesName is the name of the resource that [ServiceNames] returns. It differs from that of the host's own [NamesUnder].
func ServiceNamesName(service mesh.ServiceName) string {
	return "service|" + string(service.LocalHost())
}

// ServiceNames returns the records that a cluster's DNS has for a Kubernetes Service, under cluster.local and under the cluster's
// own domain. members are the endpoints of a headless Service.
func ServiceNames(service *mesh.Service, members []mesh.Listed, domain mesh.ClusterDomain) xds.Resource {
	table, local := &workloadpb.NameTable{Addresses: map[string]string{}}, string(service.Name.LocalHost())
	for _, name := range slices.Compact([]string{local, domain.Resolvable(local)}) {
		h := &Host{Ports: service.Ports}
		h.Name = mesh.Host(name)
		if !service.Headless {
			table.Addresses[name] = service.Address.String()
			table.Services = append(table.Services, h.serviceRecords(h.Name, func(p mesh.Port) uint32 { return p.Number })...)
			continue
		}
		all := &workloadpb.AddressRecord{Name: name}
		table.Records = append(table.Records, all)
		for _, e := range members {
			if !e.Ready {
				continue
			}
			address := e.Address.String()
			member := e.Hostname + "." + name
			if _, taken := table.Addresses[member]; taken || e.Hostname == "" {
				member = strings.ReplaceAll(address, ".", "-") + "." + name
			}
			all.Addresses, table.Addresses[member] = append(all.Addresses, address), address
			table.Services = append(table.Services, h.serviceRecords(mesh.Host(member), func(p mesh.Port) uint32 { return e.Ports[p.Name] })...)
		}
	}
	return resource(ServiceNamesName(service.Name), table)
}
