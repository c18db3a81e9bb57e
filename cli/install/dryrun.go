package install

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/Masterminds/semver/v3"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/internal/version"
)

// upgradePreview is what upgrade --dry-run prints in JSON.
type upgradePreview struct {
	From    string        `json:"from"` // the latest release that the installation is known to include
	Notes   []upgradeNote `json:"notes"`
	Omitted int           `json:"omitted"` // entries that match no object
	Proxies proxyStages   `json:"proxies,omitzero"`
}

// previewUpgrade prints the changelog entries that concern the cluster, and then checks values and prerequisites.
// The entries come first, because they may explain why a check fails.
func previewUpgrade(ctx context.Context, g *command.Globals, open command.Opener, flags upgradeFlags, dns dnsMode) error {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	platform, err := open(g.Kubernetes)
	if err != nil {
		return err
	}
	release, err := installedRelease(ctx, platform)
	if err != nil {
		return err
	}
	if release == 0 {
		err := errors.New("nothing to upgrade: Deployment " + chart.Namespace + "/isthmus-controlplane does not exist")
		return hint.Wrap(hint.Code(err, "not_installed"), "check --context, or run isthmus install")
	}
	installed := semver.MustParse(version.Name(release))
	all, err := upgradeNotesSince(installed)
	if err != nil {
		return err
	}
	notes := append([]upgradeNote{}, selectNotes(ctx, platform, all)...) // never null in JSON
	preview := upgradePreview{From: installed.String(), Notes: notes, Omitted: len(all) - len(notes)}
	var plan upgradePlan
	other, err := ownerOf(ctx, platform)
	if err != nil || other.exists() {
		preview.Proxies = installedStages(ctx, platform)
	} else if plan, err = flags.plan(ctx, g, open); err == nil {
		preview.Proxies = stagesOf(ctx, platform, renderedControlPlane(plan.documents))
	}
	if err := g.Printer.Print(terminal.View{Doc: preview, Text: preview.print}); err != nil {
		return err
	}
	if err != nil {
		return err
	}
	if err := admitUpgrade(ctx, g, platform, plan.documents); err != nil {
		return err
	}
	if other.exists() {
		g.Printer.Progressf("the values were not checked: %s; upgrade with that tool", terminal.Clean(other.refusal().Error()))
		return nil
	}
	if err := prepared(ctx, g, platform, plan.manifests()); err != nil {
		return err
	}
	if err := compareIstio(ctx, g, platform, plan.found).admit(&g.Printer); err != nil {
		return err
	}
	return dns.check(ctx, &g.Printer, platform)
}

func (u upgradePreview) print(p *terminal.Printer) {
	const maxNames = 5
	p.Printf("dry run: %s since %s to review; %d omitted because no object matches\n",
		terminal.Count(len(u.Notes), "change"), u.From, u.Omitted)
	u.Proxies.print(p)
	previous := ""
	for _, note := range u.Notes {
		if heading := note.Version + ": " + note.Group; heading != previous {
			p.Printf("\n%s\n", heading)
			previous = heading
		}
		p.Printf("- %s\n", note.Text)
		if n := len(note.Objects); n > 0 {
			names := strings.Join(note.Objects[:min(n, maxNames)], ", ")
			if n > maxNames {
				names += fmt.Sprintf(" and %d more (-o json lists all)", n-maxNames)
			}
			p.Printf("  check: %s\n", terminal.Clean(names))
		}
		for _, reason := range note.Unchecked {
			p.Printf("  not checked: %s\n", terminal.Clean(reason))
		}
		if len(note.Pages) > 0 {
			p.Printf("  see: %s\n", strings.Join(note.Pages, ", "))
		}
	}
}
