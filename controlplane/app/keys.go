package app

import (
	"net"
	"net/netip"
	"path/filepath"

	"isthmus.dev/isthmus/controlplane/keys"
	"isthmus.dev/isthmus/trust/store"
)

// newKeys fetches the keys of issuers, from nowhere near this control plane.
func (cp *controlPlane) newKeys() (*keys.Keeper, error) {
	dir, err := store.Open(filepath.Join(cp.config.Dir, "keys"))
	if err != nil {
		return nil, err
	}
	return keys.New(keys.Config{
		Dir: dir, Snapshot: cp.world.Snapshot, Watch: cp.world.Watch, Send: cp.world.Send, Logger: cp.log, ClusterDNS: cp.registry.kube != nil,
		Refused: func(a netip.Addr) bool { return keys.Refused(a, cp.closed()) },
	}), nil
}

// closed are the addresses of this machine, and of all gateways.
func (cp *controlPlane) closed() []netip.Addr {
	var out []netip.Addr
	own, _ := net.InterfaceAddrs() // without them there is nothing to reach either
	for _, a := range own {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			out = append(out, prefix.Addr())
		}
	}
	if trust := cp.world.Snapshot().Trust; trust != nil {
		for _, m := range trust.Members {
			for _, g := range m.Gateways {
				out = append(out, g.Address.Addr())
			}
		}
	}
	return out
}
