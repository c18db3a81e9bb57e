package allocate

import (
	"strconv"
	"strings"

	"isthmus.dev/isthmus/mesh"
)

// MovedPod is a gateway's report that it now leads some SNI names to other pods.
type MovedPod struct {
	Names []string
	// Done is called once their slots have new generations. It does not block.
	Done func()
}

// Slots returns the indexes of the slots, by service. It ignores names that belong to no slot.
func (m MovedPod) Slots() map[mesh.ServiceName][]uint32 {
	out := map[mesh.ServiceName][]uint32{}
	for _, name := range m.Names {
		first, _, _ := strings.Cut(name, ".outbound_.")
		index, err := strconv.ParseUint(strings.TrimPrefix(first, "s"), 10, 32)
		host, _ := mesh.HostOfSNI(name)
		if service, _, ok := mesh.ParseHost(host); ok && err == nil {
			out[service] = append(out[service], uint32(index%SlotStride))
		}
	}
	return out
}
