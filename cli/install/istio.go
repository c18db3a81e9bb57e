package install

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/migrate"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// istioComparison is a cluster's Istio compared with its MeshSettings.
type istioComparison struct {
	istio.Configuration
	*migrate.Comparison
	platform command.IstioReader
	// founds is set if the command would create the federation.
	founds bool
}

// compareIstio reads the cluster. found is the membership that the command is about to create, if any.
func compareIstio(ctx context.Context, g *command.Globals, platform command.Platform, found founding) istioComparison {
	var c istioComparison
	c.platform, _ = platform.(command.IstioReader)
	if c.platform != nil {
		c.Configuration = c.platform.IstioConfiguration(ctx, g.IstioNamespaces)
	}
	if c.TrustDomain == "" && found.federation != "" {
		c.TrustDomain, c.founds = found.cluster+"."+found.federation, true
	}
	c.Comparison = migrate.Compare(c.Configuration, time.Now())
	return c
}

// moveHasEnded reports whether the cluster trusts Istio, and no pod that Istio injected is left. Both injectors may then select
// Istio's labels. Before that, they would compete for the pods of Istio's gateways.
func moveHasEnded(ctx context.Context, g *command.Globals, platform command.Platform) bool {
	if c := compareIstio(ctx, g, platform, founding{}); !c.Installed || !c.TrustsIstio() {
		return false
	}
	left := false
	err := platform.List(ctx, "pods", func(_ string, object []byte) {
		var pod struct {
			Metadata struct {
				Annotations       map[string]string
				DeletionTimestamp string // a rollout ends before its old pods do
			}
			Spec struct{ RestartPolicy string } // List omits the status, so no Job counts, finished or not
		}
		unreadable := json.Unmarshal(object, &pod) != nil
		ends := pod.Spec.RestartPolicy == "Never" || pod.Spec.RestartPolicy == "OnFailure" || pod.Metadata.DeletionTimestamp != ""
		left = left || unreadable || !ends && strings.Contains(pod.Metadata.Annotations["sidecar.istio.io/status"], "istio-proxy")
	})
	return err == nil && !left
}

// createsSettings reports whether install closes the gaps itself. It never changes a MeshSettings that a user wrote.
func (c istioComparison) createsSettings() bool {
	return !c.Installed && c.Configuration.Settings == nil && len(c.Gaps) > 0
}

// checks returns one check for each finding. Errors fail a first installation, and a cluster whose trustIstio shows that it
// is migrating. Any other installation may have differed from Istio for a long time, and gets warnings.
func (c istioComparison) checks() (out []health.Check) {
	strict := !c.Installed && c.SettingsErr == nil || c.TrustsIstio()
	add := func(f mesh.Finding, fails bool) {
		check := health.Check{ID: "istio", Status: health.Warn, Message: f.Message, Hint: f.Fix}
		if f.Object != "" {
			check.Message = strings.TrimSpace(f.Object+" "+f.Path) + ": " + f.Message
		}
		if fails {
			check.Status = health.Fail
		}
		out = append(out, check)
	}
	if conflict := c.NameConflict(); conflict != nil && c.founds {
		add(*conflict, true)
	}
	for _, f := range c.Problems {
		if f.Level == mesh.LevelError || f.Object == "" { // analyze lists the settings that protect nothing
			add(f, strict && f.Level == mesh.LevelError)
		}
	}
	for _, f := range c.Gaps {
		if c.createsSettings() {
			f.Fix = "isthmus install creates it; with Helm, do this before any pod gets a sidecar: " + f.Fix
		}
		add(f, strict && !c.createsSettings())
	}
	if len(out) == 0 && len(c.MeshConfigs) > 0 {
		out = append(out, health.Check{ID: "istio", Status: health.OK, Message: "MeshSettings has the protections of Istio's meshConfig"})
	}
	return out
}

// admit rejects a first installation in which pods would lose a protection. An upgrade only warns.
func (c istioComparison) admit(p *terminal.Printer) error {
	checks := c.checks()
	if i := slices.IndexFunc(checks, func(c health.Check) bool { return c.Status == health.Fail }); i >= 0 &&
		(!c.Installed || c.founds && c.NameConflict() != nil) {
		err := hint.Code(errors.New("install: "+checks[i].Message), "checks_failed")
		return hint.Wrap(err, checks[i].Hint+"; isthmus analyze lists all such findings")
	}
	for _, check := range checks {
		if check.Status != health.OK && !c.createsSettings() {
			warn(p, check.Message, check.Hint)
		}
	}
	return nil
}

// createSettings creates the MeshSettings before the control plane exists, so that no pod is injected without it. The object is
// not recorded as part of the installation: it belongs to the user, and no upgrade changes it.
func (c istioComparison) createSettings(ctx context.Context, p *terminal.Printer, each func(object, outcome string)) error {
	if !c.createsSettings() {
		return nil
	}
	settings, err := json.Marshal(c.Comparison.Settings())
	if err != nil {
		return fmt.Errorf("encode MeshSettings: %w", err)
	}
	namespace := "---\napiVersion: v1\nkind: Namespace\nmetadata:\n  name: " + chart.Namespace + "\n"
	if err := c.platform.Apply(ctx, []byte(namespace), func(string, string) {}); err != nil {
		return err
	}
	if err := c.platform.Apply(ctx, settings, each); err != nil {
		return err
	}
	paths := slices.Compact(terminal.Map(c.Gaps, func(f mesh.Finding) string { return f.Path }))
	p.Progressf("created MeshSettings from %s, to keep %s; isthmus migrate shows the next step", c.Gaps[0].Object, strings.Join(paths, ", "))
	for _, f := range c.Problems {
		warn(p, strings.TrimPrefix(f.Path+": "+f.Message, ": "), f.Fix)
	}
	return nil
}
