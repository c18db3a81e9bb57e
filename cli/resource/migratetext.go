package resource

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/migrate"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
)

const generalDifferences = "Differences that no object shows, such as in retries and in routing by the Host header: " +
	"docs/reference/istio-differences.md"

// oneLine keeps text from the cluster from starting a line, where it could pass for a command.
func oneLine(text string) string { return strings.ReplaceAll(terminal.Clean(text), "\n", `\n`) }

func onOneLine(findings []mesh.Finding) []command.Finding {
	return docOfFound(terminal.Map(findings, func(f mesh.Finding) mesh.Finding {
		f.Object, f.Path, f.Message, f.Fix = oneLine(f.Object), oneLine(f.Path), oneLine(f.Message), oneLine(f.Fix)
		return f
	}))
}

// printPlanText prints the verdict on one cluster, and its findings.
func printPlanText(p *terminal.Printer, plan migrate.Plan) {
	printFindings := func(title string, findings []mesh.Finding) {
		if len(findings) > 0 {
			p.Printf("\n%s:\n", oneLine(title))
			command.PrintGrouped(p, func(format string, args ...any) { p.Printf("  "+format+"\n", args...) }, onOneLine(findings))
		}
	}
	grid := terminal.NewGrid("NAMESPACE", "STATE", "ISTIO PODS", "ISTHMUS PODS", "BLOCKED BY")
	for _, n := range plan.Namespaces {
		objects := slices.Compact(terminal.Map(n.Blockers, func(f mesh.Finding) string { return f.Object }))
		if len(objects) == 0 && n.State == migrate.Blocked {
			objects = []string{cmp.Or(n.BlockedBy, "the blockers of all namespaces")}
		}
		grid.Row(oneLine(n.Name), string(n.State), strconv.Itoa(n.IstioPods), strconv.Itoa(n.IsthmusPods), oneLine(hint.Several(objects, 2)))
	}
	grid.Print(p, "no namespace has mesh objects or pods with a proxy")
	printFindings("Blockers of all namespaces", plan.Blockers)
	var blockers []mesh.Finding
	for _, n := range plan.Namespaces {
		blockers = append(blockers, n.Blockers...)
	}
	printFindings("Blockers of single namespaces", blockers)
	printFindings("Warnings", plan.Warnings)
	if len(plan.Skipped) > 0 {
		p.Printf("\nWorkloads that stay without a sidecar: %s\n", oneLine(hint.Several(plan.Skipped, 10)))
	}
	if len(plan.Unchecked) > 0 {
		p.Printf("\nNot checked:\n  - %s\n", strings.Join(terminal.Map(plan.Unchecked, oneLine), "\n  - "))
	}
}

func printGroupText(p *terminal.Printer, plan migrate.GroupPlan) {
	for _, c := range plan.Clusters {
		p.Printf("== Cluster %s (context %s)\n", oneLine(c.Name), oneLine(c.Context))
		printPlanText(p, c.Plan)
		p.Printf("\n")
	}
	p.Printf("== Across clusters\n")
	grid := terminal.NewGrid("NAMESPACE", "SERVICE", "PODS IN")
	for _, s := range plan.Services {
		grid.Row(s.Namespace, s.Name, strings.Join(s.Clusters, ", "))
	}
	grid.Print(p, "no Service is known to depend on Istio's east-west gateways")
	p.Printf("\nMoved clients prefer their own cluster, and new Services are exported: docs/from-istio-multicluster.md#after-the-move")
	printSteps(p, plan.Next, plan.Steps, true)
}

// printSteps prints the commands of only the next step, because each step can change the later ones.
func printSteps(p *terminal.Printer, otherwise string, steps []migrate.Step, withContext bool) {
	p.Printf("\n%s\n\n", generalDifferences)
	if len(steps) == 0 {
		p.Printf("Next step: %s\n", oneLine(otherwise))
		return
	}
	section := func(title string, commands []string) {
		p.Printf("%s\n", oneLine(title))
		for _, command := range commands {
			p.Printf("    %s\n", oneLine(command))
		}
	}
	next, where := steps[0], ""
	if withContext {
		where = "[" + next.Context + "] "
	}
	section("Next step: "+where+next.Purpose, next.Commands)
	if len(next.Undo) > 0 {
		section("  To go back:", next.Undo)
	}
	if later := slices.Compact(terminal.Map(steps[1:], func(s migrate.Step) string { return s.ID })); len(later) > 0 {
		p.Printf("\nThen run this command again. Later steps: %s\n", hint.Several(later, 14))
	}
}
