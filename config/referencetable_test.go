package config

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
)

func pathsOf(fields []field) (paths []string) {
	for _, f := range fields {
		paths = append(paths, f.path)
	}
	return paths
}

func codeList(names []string) string { return "`" + strings.Join(names, "`, `") + "`" }

// covering returns the shortest paths that cover the chosen fields and none of the others.
func covering(chosen, others []field) (paths []string) {
	for _, f := range chosen {
		parts := strings.Split(f.path, ".")
		for n := range parts {
			path := strings.Join(parts[:n+1], ".")
			if n+1 < len(parts) && slices.ContainsFunc(others, func(o field) bool { return strings.HasPrefix(o.path+".", path+".") }) {
				continue
			}
			if !slices.Contains(paths, path) {
				paths = append(paths, path)
			}
			break
		}
	}
	return paths
}

func partitionFields(fields []field, is func(field) bool) (yes, no []field) {
	for _, f := range fields {
		if is(f) {
			yes = append(yes, f)
		} else {
			no = append(no, f)
		}
	}
	return yes, no
}

// writeOwnFields writes a kind's table, and refers to the page in describedWith for the fields that it has too.
func writeOwnFields(b *bytes.Buffer, name string, fields []field) {
	other := describedWith[name]
	if other == "" {
		writeFields(b, fields)
		return
	}
	in := func(table []field) func(field) bool {
		return func(f field) bool {
			return slices.ContainsFunc(table, func(o field) bool {
				return o.path == f.path && defaultOf(o) == defaultOf(f) && describeField(o) == describeField(f)
			})
		}
	}
	theirs := kinds()[other].support.table
	alike, own := partitionFields(fields, in(theirs))
	_, onlyTheirs := partitionFields(theirs, in(fields))
	fmt.Fprintf(b, "\nThese fields are as in [%s](%s.md): %s.\n", other, strings.ToLower(other),
		codeList(covering(alike, slices.Concat(own, onlyTheirs))))
	writeFields(b, own)
}

// writeImported lists the fields that importing clusters do not apply, if the kind is propagated with an export.
func writeImported(b *bytes.Buffer, fields []field) {
	rejected, rest := partitionFields(fields, func(f field) bool { return f.producer == quarantine })
	if len(rest) == 0 {
		return
	}
	b.WriteString("\n## In importing clusters\n\n")
	b.WriteString("An object in the namespace of an exported service is propagated to the clusters that import the service.\n")
	if ignored, others := partitionFields(fields, func(f field) bool { return f.producer == leave }); len(ignored) > 0 {
		fmt.Fprintf(b, "\nThey ignore these fields: %s.\n", codeList(covering(ignored, others)))
	}
	if changes, others := partitionFields(fields, func(f field) bool { return f.producer == ifAgreed }); len(changes) > 0 {
		fmt.Fprintf(b, "\nThey apply these only if every cluster that can receive the request exports the same change: %s. "+
			"[Exported routes](exported-routes.md) has the limits, and the headers that they skip.\n",
			codeList(covering(changes, others)))
	}
	if skipped, others := partitionFields(fields, func(f field) bool { return f.producer == skipMatch }); len(skipped) > 0 {
		fmt.Fprintf(b, "\nThey skip the match or route (%s) that sets one of these: %s.\n",
			findingLink(mesh.CodeProducer), codeList(covering(skipped, others)))
	}
	if len(rejected) > 0 {
		fmt.Fprintf(b, "\nThey ignore the whole object (%s) if it sets one of these: %s.\n",
			findingLink(mesh.CodeProducer), codeList(covering(rejected, rest)))
	}
}

// A fieldRow describes the fields that have the same default and description.
type fieldRow struct {
	paths                 []string
	fallback, description string
}

// writeFields writes a table, followed by the fields that have neither a default nor a description.
func writeFields(b *bytes.Buffer, fields []field) {
	bare, described := partitionFields(fields, func(f field) bool { return defaultOf(f)+describeField(f) == "" })
	var rows []*fieldRow
	for _, f := range described {
		i := slices.IndexFunc(rows, func(r *fieldRow) bool { return r.describes(f) })
		if i < 0 {
			i, rows = len(rows), append(rows, &fieldRow{fallback: defaultOf(f), description: describeField(f)})
		}
		rows[i].paths = append(rows[i].paths, f.path)
	}
	if len(rows) > 0 {
		b.WriteString("\n| Field | Default | Description |\n|---|---|---|\n")
	}
	for _, r := range rows {
		fmt.Fprintf(b, "| `%s` | %s | %s |\n", strings.Join(r.paths, "`<br>`"), r.fallback, exportSymbols.Replace(r.description))
	}
	if len(bare) > 0 {
		fmt.Fprintf(b, "\nAlso supported: %s.\n", codeList(pathsOf(bare)))
	}
}

// describes reports whether a field can share the row. Without a description, only siblings and namesakes can.
func (r *fieldRow) describes(f field) bool {
	split := func(path string) (parent, name string) {
		i := strings.LastIndex(path, ".") + 1
		return path[:i], path[i:]
	}
	parent, name := split(f.path)
	rowParent, rowName := split(r.paths[0])
	if r.fallback != defaultOf(f) {
		return false
	}
	if other, ok := strings.CutPrefix(describeField(f), "See `"); ok && slices.Contains(r.paths, parent+strings.TrimSuffix(other, "`.")) {
		return true
	}
	return r.description == describeField(f) && (f.note != "" || parent == rowParent || name == rowName)
}

// exportSymbols sets the symbols of exportNote as code. That text is also printed in findings, which are not Markdown.
var exportSymbols = strings.NewReplacer(" . for ", " `.` for ", " * for ", " `*` for ", " ~ for ", " `~` for ")

// writeRefusals writes one row for all fields that have the same reason and alternative, and each reason once.
func writeRefusals(b *bytes.Buffer, refusals []field) {
	for len(refusals) > 0 {
		first := refusals[0]
		var alike, row []field
		alike, refusals = partitionFields(refusals, func(f field) bool { return f.refused == first.refused })
		for reason := sentence(first.refused); len(alike) > 0; reason = "As above." {
			instead := alike[0].instead
			row, alike = partitionFields(alike, func(f field) bool { return f.instead == instead })
			fmt.Fprintf(b, "| `%s` | %s | %s |\n", strings.Join(pathsOf(row), "`<br>`"), reason, sentence(instead))
		}
	}
}
