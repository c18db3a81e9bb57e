package xdsproxy

import (
	"log/slog"
	"math"
	"net/netip"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/proxy/dns"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

// recordServer is a Config.Names that also serves names with several addresses, and SRV records.
type recordServer interface {
	SetRecords(map[string]netip.Addr, dns.Records)
}

var _ recordServer = (*dns.Server)(nil)

// readNames merges the name tables of a state. It logs and ignores invalid entries.
func (c *nameCache) readNames(state xds.State, log *slog.Logger) (map[string]netip.Addr, dns.Records, error) {
	addresses := make(map[string]netip.Addr, len(*c))
	records := dns.Records{Addresses: map[string][]netip.Addr{}, Services: map[string][]dns.Service{}}
	parse := func(host, text string) (netip.Addr, bool) {
		addr, err := netip.ParseAddr(text)
		if err != nil {
			log.Warn("ignoring an invalid DNS name table entry", "host", host, "err", err)
		}
		return addr, err == nil
	}
	tables, domains, err := c.tables(state)
	if err != nil {
		return nil, dns.Records{}, err
	}
	records.Domains, records.Tenants = domains, map[string]string{}
	for _, names := range tables {
		for host, text := range names.Addresses {
			if addr, ok := parse(host, text); ok {
				addresses[host] = addr
			}
			if names.EntryTenant != "" {
				records.Tenants[host] = names.EntryTenant
			}
		}
		for _, record := range names.Records {
			set := records.Addresses[record.Name]
			for _, text := range record.Addresses {
				if addr, ok := parse(record.Name, text); ok {
					set = append(set, addr)
				}
			}
			records.Addresses[record.Name] = set // even if it is empty: it hides the single address
		}
		for _, s := range names.Services {
			if s.Port > math.MaxUint16 {
				log.Warn("ignoring an SRV record with an invalid port", "host", s.Name, "port", s.Port)
				continue
			}
			records.Services[s.Name] = append(records.Services[s.Name], dns.Service{Target: s.Target, Port: uint16(s.Port)})
		}
	}
	return addresses, records, nil
}

// nameCache holds decoded resources by version, so that loading one host decodes no other.
type nameCache map[string]*workloadpb.OnDemand

// tables returns the name tables of a state, including those of hosts loaded on demand, and the domains of such hosts.
func (c *nameCache) tables(state xds.State) (tables []*workloadpb.NameTable, domains []string, err error) {
	next := make(nameCache, len(*c)+1)
	for _, typeURL := range []string{xds.NameTableType, xds.OnDemandType} {
		for r := range state.All(typeURL) {
			m := (*c)[r.Version]
			switch {
			case hostload.IsReserveKey(r.Name):
				continue
			case m != nil:
			case typeURL == xds.NameTableType:
				m = &workloadpb.OnDemand{Names: &workloadpb.NameTable{}}
				err = r.Body.UnmarshalTo(m.Names)
			default:
				m = &workloadpb.OnDemand{}
				err = r.Body.UnmarshalTo(m)
				m = &workloadpb.OnDemand{Names: m.Names, Index: m.Index}
			}
			if err != nil {
				return nil, nil, err
			}
			next[r.Version], domains = m, append(domains, m.GetIndex().GetDomains()...)
			if m.Names != nil {
				tables = append(tables, m.Names)
			}
		}
	}
	*c = next
	return tables, domains, nil
}
