package command

import (
	"fmt"
	"strings"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// namedRepeats limits the places that are named for a remark that is no error.
const namedRepeats = 5

// PrintGrouped is [PrintFindings], but prints a remark that repeats only once, with its count and its other places.
func PrintGrouped(p *terminal.Printer, line func(string, ...any), findings []Finding) {
	remark := func(f Finding) Finding { return Finding{Code: f.Code, Level: f.Level, Message: f.Message, Fix: f.Fix} }
	places := map[Finding][]string{}
	for _, f := range findings {
		place := strings.TrimSpace(f.Object + " " + f.Path)
		if f.Line > 0 {
			place += fmt.Sprintf(" (%s:%d)", f.File, f.Line)
		}
		places[remark(f)] = append(places[remark(f)], terminal.Clean(place))
	}
	for _, f := range findings {
		all := places[remark(f)]
		if all == nil {
			continue
		}
		delete(places, remark(f))
		PrintFindings(p, line, []Finding{f})
		named := namedRepeats
		if f.Level == "error" {
			named = len(all)
		}
		if len(all) > 1 {
			line("    %d times; also in %s", len(all), hint.Several(all[1:], named))
		}
	}
}
