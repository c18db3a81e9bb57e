package migrate

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/golden"
)

// The comparison fails if a call names a row and does not differ, so a row that no longer differs fails there or here.
func TestEveryRowHasACallThatDiffers(t *testing.T) {
	files, err := filepath.Glob("../../hack/kube/checks/testdata/istio/cases/*.yaml")
	if err != nil {
		t.Fatal(err)
	}
	named, option := map[string]string{}, regexp.MustCompile(` differs=([a-z0-9-]+)`)
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range option.FindAllSubmatch(text, -1) {
			named[string(match[1])] = file
		}
	}
	for _, row := range Differences() {
		if (named[row.ID] == "") == (row.Uncompared == "") {
			t.Errorf("row %s needs either a call with differs=%[1]s, or the field uncompared", row.ID)
		}
		delete(named, row.ID)
	}
	for id, file := range named {
		t.Errorf("%s names the row %s, which does not exist", file, id)
	}
}

const introduction = `<!-- Generated: go test ./cli/migrate -update -->
# Differences from Istio

This page lists where Isthmus treats Istio's objects differently, with the MeshSettings that [the migration](../from-istio.md) prints.
The last column shows how that command finds each difference in your objects.

A test sends the same calls through both meshes. It fails on a difference that is not listed here, and on a row that no longer differs.
Istio runs there with stock Envoy, without its own filters for telemetry. Rows that no call can show are marked "Not compared".
[Across clusters](../from-istio.md#across-clusters), the two meshes differ by design.
`

var sections = []struct {
	effect      Effect
	title, text string
}{
	{Breaks, "Breaks traffic", "These block a move."},
	{Opens, "Allows what Istio denies", "These block a move."},
	{MayOpen, "Can allow what Istio denies", "These get a warning."},
	{MayBreak, "Can break traffic", "These get a warning."},
	{Depends, "Can break applications that rely on it", "No object shows whether yours do, so the plan only lists these."},
	{Changes, "Breaks no traffic", "The plan lists these."},
}

func TestPageListsEveryRow(t *testing.T) {
	page, listed := []byte(introduction), 0
	for _, s := range sections {
		page = fmt.Appendf(page, "\n## %s\n\n%s\n\n| Difference | Reason | What to do | Found by |\n|---|---|---|---|\n", s.title, s.text)
		for _, row := range Differences() {
			if row.Effect == s.effect {
				page, listed = append(page, tableRow(t, row)...), listed+1
			}
		}
	}
	if listed != len(Differences()) {
		t.Errorf("%d rows have an unknown effect", len(Differences())-listed)
	}
	golden.Compare(t, "../../docs/reference/istio-differences.md", page)
}

func tableRow(t *testing.T, row Difference) string {
	if row.Text == "" || row.Reason == "" || len(row.Signs) == 0 || row.Fix == "" && row.Effect != Changes {
		t.Errorf("row %s lacks its text, reason, signs or fix", row.ID)
	}
	text, fix := strings.ReplaceAll(row.Text, "*", `\*`), ""
	if row.See != "" {
		text += " [Details](" + row.See + ")."
	}
	if row.Uncompared != "" {
		text += " Not compared: " + row.Uncompared + "."
	}
	if row.Fix != "" {
		fix = strings.ToUpper(row.Fix[:1]) + row.Fix[1:] + "."
	}
	var signs []string
	for _, s := range row.Signs {
		switch {
		case s.Check != "":
			signs = append(signs, s.Check)
		case slices.ContainsFunc(mesh.Codes(), func(c mesh.Code) bool { return c.ID == s.Code }):
			signs = append(signs, fmt.Sprintf("[%s](findings.md#%s)", s.Code, strings.ToLower(s.Code)))
		case s.Reason || s.Code != "":
			t.Errorf("row %s has an unknown code, or a reason without a description: %+v", row.ID, s)
		case s.Field != "":
			signs = append(signs, s.Kind+" `"+s.Field[strings.LastIndex(s.Field, ".")+1:]+"`")
		default:
			signs = append(signs, "any "+strings.Split(s.Kind, ".")[0])
		}
	}
	return fmt.Sprintf("| `%s`<br>%s | %s | %s | %s |\n", row.ID, text, row.Reason, fix, strings.Join(slices.Compact(signs), ", "))
}
