package command

import (
	"errors"
	"fmt"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh/health"
)

// This file prints what several command groups report: configuration findings, the result of an apply, and health checks.

// Finding is one finding in JSON.
type Finding struct {
	Code    string `json:"code"`
	Level   string `json:"level"`
	Object  string `json:"object"`
	Path    string `json:"path"`
	File    string `json:"file"`
	Line    int32  `json:"line"`
	Message string `json:"message"`
	Fix     string `json:"fix"`
}

// ApplyReport is what apply and analyze print with -o json.
type ApplyReport struct {
	Findings []Finding `json:"findings"`
	Applied  bool      `json:"applied"`
	Objects  []Applied `json:"objects"`
}

// Applied is what became of one object.
type Applied struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Namespace  string `json:"namespace"`
	Name       string `json:"name"`
	Outcome    string `json:"outcome"` // created, configured, unchanged
	Version    int64  `json:"version"`
}

// ApplyReportOf converts a response to its JSON form.
func ApplyReportOf(response *adminpb.ApplyResponse) ApplyReport {
	doc := ApplyReport{Findings: FindingsOf(response.GetFindings()), Applied: response.GetApplied(), Objects: []Applied{}}
	for i, o := range response.GetObjects() {
		outcome := ""
		if i < len(response.GetOutcomes()) {
			outcome = response.GetOutcomes()[i]
		}
		doc.Objects = append(doc.Objects, Applied{o.GetApiVersion(), o.GetKind(), o.GetNamespace(), o.GetName(), outcome, o.GetVersion()})
	}
	return doc
}

// FindingsOf converts findings to their JSON form.
func FindingsOf(findings []*adminpb.Finding) []Finding {
	out := make([]Finding, 0, len(findings))
	for _, f := range findings {
		out = append(out, Finding{Code: f.GetCode(), Level: f.GetLevel(), Object: f.GetObject(), Path: f.GetPath(),
			File: f.GetFile(), Line: f.GetLine(), Message: f.GetMessage(), Fix: f.GetFix()})
	}
	return out
}

// PrintFindings prints "file:line: level CODE Kind ns/name path: message" and the fix below it.
func PrintFindings(p *terminal.Printer, line func(string, ...any), findings []Finding) {
	colors := map[string]terminal.Color{"error": terminal.Red, "warning": terminal.Yellow}
	for _, f := range findings {
		where := f.File
		if f.Line > 0 {
			where = fmt.Sprintf("%s:%d", f.File, f.Line)
		}
		subject := strings.TrimSpace(f.Code + " " + strings.TrimSpace(f.Object+" "+f.Path))
		line("%s", strings.TrimLeft(fmt.Sprintf("%s: %s %s: %s", terminal.Clean(where), p.Paint(colors[f.Level], f.Level), terminal.Clean(subject), terminal.Clean(f.Message)), ": "))
		if f.Fix != "" {
			line("    fix: %s", terminal.Clean(f.Fix))
		}
	}
}

// ErrorsIn counts the findings of level error.
func ErrorsIn(findings []Finding) int {
	n := 0
	for _, finding := range findings {
		if finding.Level == "error" {
			n++
		}
	}
	return n
}

// Refusal is the error behind exit code 79.
func Refusal(message string) error {
	return hint.Wrap(hint.Code(errors.New(message), exit.CodeFindings), "fix the findings above and try again; nothing was changed")
}

// ResourceName is what -o name prints: "virtualservice.networking.istio.io/reviews".
func ResourceName(apiVersion, kind, name string) string {
	group, _, found := strings.Cut(apiVersion, "/")
	if !found {
		return strings.ToLower(kind) + "/" + name // the core group has no name
	}
	kind, _, _ = strings.Cut(kind, ".") // it may include its group
	return strings.ToLower(kind) + "." + group + "/" + name
}

// Check is the result of one health check in JSON.
type Check struct {
	ID      string        `json:"id"`
	Status  health.Status `json:"status"`
	Message string        `json:"message"`
	Hint    string        `json:"hint"`
	// CausedBy is the ID of the check whose warning fully explains this one.
	CausedBy string `json:"causedBy,omitempty"`
}

// ChecksOf converts checks to their JSON form.
func ChecksOf(all []*adminpb.Check) []Check {
	return terminal.Map(all, func(c *adminpb.Check) Check {
		return Check{c.GetId(), health.Status(c.GetStatus()), c.GetMessage(), c.GetHint(), c.GetCausedBy()}
	})
}

// PrintChecks prints one line per check, and the fix and the manual's entry below each that did not pass. Consequences follow their cause.
func PrintChecks(p *terminal.Printer, checks []Check) {
	colors := map[health.Status]terminal.Color{health.OK: terminal.Green, health.Warn: terminal.Yellow, health.Fail: terminal.Red}
	for _, check := range checks {
		if check.CausedBy != "" {
			continue
		}
		p.Printf("%s %s: %s\n", p.Paint(colors[check.Status], fmt.Sprintf("%-4s", terminal.Clean(string(check.Status)))), terminal.Clean(check.ID), terminal.Clean(check.Message))
		for _, effect := range checks {
			if effect.CausedBy == check.ID {
				p.Printf("     effect: %s\n", terminal.Clean(effect.Message))
			}
		}
		if check.Hint != "" && check.Status != health.OK {
			p.Printf("     fix: %s\n", terminal.Clean(check.Hint))
		}
		if check.Status != health.OK {
			p.Printf("     see: %s\n", CheckEntry(terminal.Clean(check.ID)))
		}
	}
}
