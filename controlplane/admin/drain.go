package admin

import (
	"slices"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/translate/disruption"
	"isthmus.dev/isthmus/mesh"
)

// changed returns the objects that some changes write. Those that exist keep their age, which decides their precedence.
func changed(read []config.Object, have map[mesh.ObjectName]config.Stored, changes []config.Change) []config.Object {
	written := map[mesh.ObjectName]bool{}
	for _, c := range changes {
		written[c.Name] = true
	}
	out := slices.DeleteFunc(slices.Clone(read), func(o config.Object) bool { return !written[o.ID()] })
	for i := range out {
		if o := &out[i]; have[o.ID()].Created != 0 {
			o.Created = have[o.ID()].Created
			o.Value, _ = config.Compile(*o) // Apply has reported the findings
		}
	}
	return out
}

// drained returns findings for the open connections that setting and deleting objects closes.
func (s *objects) drained(set []config.Object, gone ...mesh.ObjectName) []mesh.Finding {
	if s.config.Proxies == nil || len(set)+len(gone) == 0 {
		return nil
	}
	state := s.config.State.Folded()
	before := s.config.Proxies.Plan().Step(state.Snapshot())
	after := before.Step(analyze.Applied(state, set, gone...).Snapshot())
	findings := disruption.Forecast(before, after).Findings()
	if len(set)+len(gone) > 1 { // the objects take effect together, so no single one is the cause
		return findings
	}
	for i := range findings {
		if f := &findings[i]; len(gone) == 1 {
			f.Object = gone[0].String()
		} else {
			f.Object, f.File, f.Line = set[0].ID().String(), set[0].File, set[0].Line
		}
	}
	return findings
}
