package install

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/internal/yamlstream"
	"isthmus.dev/isthmus/mesh/health"
)

// proxyStages compares the pods with the proxy images that a control plane injects.
type proxyStages struct {
	Pins    map[string]string `json:"pins,omitempty"`
	Ignored []string          `json:"ignored,omitempty"` // the invalid rows
	// Restarts are the pods that would get another image now. Unchecked is why they are unknown.
	Restarts  installation.Restarts `json:"restarts,omitzero"`
	Unchecked string                `json:"unchecked,omitempty"`
}

// injectedBy returns the default proxy image and the pins of the control plane's Deployment, which may be nil.
func injectedBy(deployment map[string]any) (string, *installation.ProxyPins) {
	return installation.ProxyPinsFromArgs(argsOf(deployment))
}

// argsOf returns the arguments of a Deployment's containers.
func argsOf(deployment map[string]any) (args []string) {
	for _, container := range command.JSONList(deployment, "spec", "template", "spec", "containers") {
		for _, arg := range command.JSONList(container, "args") {
			args = append(args, command.JSONText(arg))
		}
	}
	return args
}

// renderedControlPlane returns the control plane's Deployment among YAML documents, or nil.
func renderedControlPlane(documents []byte) map[string]any {
	for document := range yamlstream.Split(documents) {
		var object map[string]any
		if yamlstream.Unmarshal(document.Text, &object) != nil {
			return nil
		}
		if object["kind"] == "Deployment" && command.JSONText(object, "metadata", "name") == "isthmus-controlplane" {
			return object
		}
	}
	return nil
}

// stagesOf lists the pins of the control plane's Deployment, and the pods that differ from what it injects.
func stagesOf(ctx context.Context, platform command.Platform, deployment map[string]any) proxyStages {
	image, pins := injectedBy(deployment)
	stages := proxyStages{Pins: pins.Rows(), Ignored: pins.Problems()}
	pods, err := platform.Sidecars(ctx)
	if err != nil {
		stages.Unchecked = err.Error()
	}
	stages.Restarts = installation.RestartsOf(slices.DeleteFunc(pods, func(p installation.Pod) bool {
		return p.ProxyImage == "" || installation.SatisfiesPin(p.ProxyImage, pins.Image(image, p.Namespace))
	}))
	return stages
}

// installedStages is stagesOf for the running installation. It is empty unless that has pins.
func installedStages(ctx context.Context, platform command.Platform) proxyStages {
	deployment, err := platform.Object(ctx, "apps/v1", "Deployment", chart.Namespace, "isthmus-controlplane")
	if _, pins := injectedBy(deployment); err != nil || pins == nil {
		return proxyStages{}
	}
	return stagesOf(ctx, platform, deployment)
}

// describe returns the facts, and the steps that remain.
func (s proxyStages) describe() (facts, steps []string) {
	const mostPods, mostCommands = 10, 10
	var rows []string
	for _, namespace := range slices.Sorted(maps.Keys(s.Pins)) {
		rows = append(rows, namespace+"="+cmp.Or(s.Pins[namespace], "(not pinned)"))
	}
	if len(rows) > 0 {
		facts = append(facts, "proxy.tags pins the proxy, but not its configuration: "+strings.Join(rows, ", "))
	}
	if len(s.Ignored) > 0 {
		facts, steps = append(facts, s.Ignored...), append(steps, "correct proxy.tags before you restart any pod")
	}
	if s.Unchecked != "" {
		facts = append(facts, "cannot tell which pods need a restart: "+s.Unchecked)
		steps = append(steps, "isthmus proxy status lists every proxy's version")
	}
	if r := s.Restarts; len(r.Pods) > 0 {
		facts = append(facts, "pods that need a restart to get their namespace's proxy: "+hint.Several(r.Pods, mostPods))
		steps = append(steps, r.Commands[:min(len(r.Commands), mostCommands)]...)
		if more := len(r.Commands) - mostCommands; more > 0 {
			steps = append(steps, "and likewise in "+terminal.Count(more, "more namespace"))
		}
		if len(r.Manual) > 0 {
			steps = append(steps, "recreate "+hint.Several(r.Manual, mostPods))
		}
	}
	return facts, steps
}

func (s proxyStages) checks() []health.Check {
	facts, steps := s.describe()
	if len(facts) == 0 {
		return nil
	}
	check := health.Check{ID: "proxy-tags", Status: health.Warn, Message: strings.Join(facts, "; "), Hint: strings.Join(steps, "; ")}
	if len(steps) == 0 {
		check.Status, check.Message = health.OK, check.Message+"; no pod needs a restart"
	}
	return []health.Check{check}
}

func (s proxyStages) print(p *terminal.Printer) {
	facts, steps := s.describe()
	for _, fact := range facts {
		p.Printf("%s\n", terminal.Clean(fact))
	}
	for _, step := range steps {
		p.Printf("  %s\n", terminal.Clean(step))
	}
}
