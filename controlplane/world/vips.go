package world

import "isthmus.dev/isthmus/mesh"

// setVIPs records what the allocator has assigned or released. It never changes a Service's cluster IP: without that address,
// sidecars would pass the Service's traffic through.
func (f *folding) setVIPs(u mesh.SetVIPs) {
	for host, address := range u.VIPs {
		next := &address
		if !address.IsValid() {
			next = nil
		}
		if old, had := f.allocated.Get(host); had && *old == address || !had && next == nil {
			continue
		}
		putOrDrop(f.allocated, host, next)
		// Services are as they were before this fold. Those that change get their addresses when it finishes.
		name, set := mesh.ServiceOf(host)
		if service := f.state.Services.At(name); set || service == nil || !service.Address.IsValid() {
			putOrDrop(f.vips, host, next)
		}
	}
}
