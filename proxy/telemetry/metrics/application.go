package metrics

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// Application reads the page that an application has for Prometheus, whole or not at all: one line that is wrong would have Prometheus refuse
// all others. Families that are taken are left out, for the same reason. Of OpenMetrics what the text format does not have is left out, too:
// exemplars, and times, which are in another unit there.
func Application(page []byte, openMetrics bool, taken map[string]bool) ([]*dto.MetricFamily, error) {
	if openMetrics {
		lines := strings.Split(string(page), "\n")
		for i := range lines {
			lines[i] = sample(lines[i])
		}
		page = []byte(strings.Join(lines, "\n"))
	}
	if len(page) > 0 && page[len(page)-1] != '\n' {
		page = append(slices.Clip(page), '\n')
	}
	parser := expfmt.NewTextParser(model.LegacyValidation)
	found, err := parser.TextToMetricFamilies(bytes.NewReader(page))
	if err != nil {
		// Prometheus accepts repeated and misplaced TYPE and HELP lines, as concatenated registries write them. This parser does not.
		found, err = parser.TextToMetricFamilies(bytes.NewReader(withoutComments(page)))
	}
	if err != nil {
		return nil, fmt.Errorf("read the application's metrics: %w", err)
	}
	var out []*dto.MetricFamily
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if !taken[name] {
			out = append(out, found[name])
		}
	}
	return out, nil
}

func withoutComments(page []byte) (out []byte) {
	for line := range bytes.Lines(page) {
		if !bytes.HasPrefix(line, []byte("#")) {
			out = append(out, line...)
		}
	}
	return out
}

// sample is a line of OpenMetrics without what comes after its value. Of comments, types stay that the text format has.
func sample(line string) string {
	if strings.HasPrefix(line, "#") {
		words := strings.Fields(line)
		if len(words) != 4 || words[1] != "TYPE" || !slices.Contains([]string{"counter", "gauge", "histogram", "summary"}, words[3]) {
			return ""
		}
		if words[3] == "counter" { // there its family is called as without the end
			words[2] += "_total"
		}
		return strings.Join(words, " ")
	}
	end, quoted := 0, false // of the labels
	for i := 0; i < len(line); i++ {
		switch {
		case quoted && line[i] == '\\':
			i++
		case line[i] == '"':
			quoted = !quoted
		case !quoted && line[i] == '}' && end == 0:
			end = i + 1
		case !quoted && line[i] == '#': // an exemplar, whose labels are others
			line = line[:i]
		}
	}
	if end == 0 {
		end = max(0, strings.IndexByte(line, ' '))
	}
	value, _, _ := strings.Cut(strings.TrimLeft(line[end:], " "), " ")
	if value == "" {
		return ""
	}
	return line[:end] + " " + value
}
