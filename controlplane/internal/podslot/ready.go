package podslot

import "isthmus.dev/isthmus/mesh"

// Several is the result of [Ready] for two or more endpoints.
const Several = 2

// Ready counts an exporter's ready pods or slots, up to [Several]. Either argument may be nil.
func Ready(local *mesh.Backends, remote *mesh.ExportedService) (n int) {
	for i := 0; local != nil && i < len(local.Instances) && n < Several; i++ {
		if local.Instances[i].Ready {
			n++
		}
	}
	for i := 0; remote != nil && i < len(remote.Slots) && n < Several; i++ {
		if remote.Slots[i].Healthy > 0 {
			n++
		}
	}
	return n
}
