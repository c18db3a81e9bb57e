package catalog

import (
	"fmt"
	"slices"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/mesh"
)

func encodeParts(parts []mesh.SlotPart) (out []*cataloguepb.SlotPart) {
	for _, p := range parts {
		out = append(out, &cataloguepb.SlotPart{Index: p.Index, Down: p.Down})
	}
	return out
}

func decodeParts(parts []*cataloguepb.SlotPart) (out []mesh.SlotPart) {
	for _, p := range parts {
		out = append(out, mesh.SlotPart{Index: p.GetIndex(), Down: p.GetDown()})
	}
	return out
}

func countParts(s *mesh.ExportedService) (n int) {
	for i := range s.Slots {
		n += len(s.Slots[i].Parts)
	}
	return n
}

func validateParts(s *mesh.ExportedService) error {
	n := countParts(s)
	if n == 0 {
		return nil
	}
	if n*len(s.Ports) > mesh.MaxSlotParts {
		return fmt.Errorf("lists %d pods of shared slots for %d ports (the limit of their product is %d)", n, len(s.Ports), mesh.MaxSlotParts)
	}
	taken := make(map[uint32]bool, n+len(s.Slots))
	for _, k := range s.Slots {
		taken[k.Index] = true
	}
	for _, k := range s.Slots {
		if len(k.Parts) > 0 && len(k.Parts) != int(k.Healthy) {
			return fmt.Errorf("slot %d lists %d of its %d healthy pods", k.Index, len(k.Parts), k.Healthy)
		}
		for _, p := range k.Parts {
			if taken[p.Index] {
				return fmt.Errorf("slot index %d occurs twice", p.Index)
			}
			taken[p.Index] = true
			if err := validateDown(s, mesh.Slot{Index: p.Index, Down: p.Down}); err != nil {
				return err
			}
		}
	}
	return nil
}

// withoutParts returns a copy of a service whose shared slots can only be used as a whole.
func withoutParts(s *mesh.ExportedService) *mesh.ExportedService {
	whole := *s
	whole.Slots = slices.Clone(s.Slots)
	for i := range whole.Slots {
		whole.Slots[i].Parts = nil
	}
	return &whole
}
