package install

import (
	_ "embed"
	"fmt"
	"regexp"
	"strings"

	"github.com/Masterminds/semver/v3"
)

// This file selects the entries of the changelog that concern one cluster.
//
// An entry may end with a comment "<!-- if RESOURCE[,RESOURCE...] [REGEXP][; ...] -->". It is then omitted for a
// cluster in which no object of those resources matches the expression, as compact JSON with sorted keys.
// A condition must match every cluster that the entry can affect. If none does, write no condition.

// changelog is a copy of CHANGELOG.md, which go:embed cannot reach. TestEmbeddedChangelogIsCurrent updates it.
//
//go:embed changelog.txt
var changelog string

// upgradeNote is one entry of the changelog. Its JSON form is printed by `isthmus upgrade --dry-run -o json`.
type upgradeNote struct {
	Version string `json:"version"`
	Group   string `json:"group"`
	Text    string `json:"text"`
	// Pages are the pages of the manual that the entry links to.
	Pages []string `json:"pages,omitempty"`
	// Objects are the objects that the entry may affect.
	Objects []string `json:"objects,omitempty"`
	// Unchecked gives the reasons why Objects may be incomplete.
	Unchecked []string `json:"unchecked,omitempty"`

	conditions []condition
}

type condition struct {
	resource string // PLURAL[.GROUP]
	pattern  *regexp.Regexp
}

// resources are the names that conditions may use. A mistyped name would look like a missing CRD, and hide its entry.
var resources = map[string]string{
	"pods":                   "pods",
	"services":               "services",
	"nodes":                  "nodes",
	"destinationrules":       "destinationrules.networking.istio.io",
	"gateways":               "gateways.networking.istio.io",
	"serviceentries":         "serviceentries.networking.istio.io",
	"sidecars":               "sidecars.networking.istio.io",
	"virtualservices":        "virtualservices.networking.istio.io",
	"workloadentries":        "workloadentries.networking.istio.io",
	"authorizationpolicies":  "authorizationpolicies.security.istio.io",
	"envoyfilters":           "envoyfilters.networking.istio.io",
	"peerauthentications":    "peerauthentications.security.istio.io",
	"requestauthentications": "requestauthentications.security.istio.io",
	"telemetries":            "telemetries.telemetry.istio.io",
	"ratelimits":             "ratelimits.isthmus.dev",
	"observergrants":         "observergrants.isthmus.dev",
	"meshsettings":           "meshsettings.isthmus.dev",
	"serviceexports":         "serviceexports.multicluster.x-k8s.io",
	"serviceimports":         "serviceimports.multicluster.x-k8s.io",
	"gateways.gateway":       "gateways.gateway.networking.k8s.io",
	"grpcroutes":             "grpcroutes.gateway.networking.k8s.io",
	"httproutes":             "httproutes.gateway.networking.k8s.io",
}

var (
	link    = regexp.MustCompile(`\[([^\]]+)\]\(([^)]+)\)`)
	comment = regexp.MustCompile(` *<!-- if (.*) -->`)
)

// The headings of the entries that ask nothing of a user who upgrades.
const (
	newFeatures = "What is new"
	fixes       = "Fixes and smaller additions"
)

// upgradeNotesSince returns the entries of every version after the installed one, in the changelog's order, except features and fixes.
func upgradeNotesSince(installed *semver.Version) ([]upgradeNote, error) {
	var notes []upgradeNote
	for _, section := range strings.Split(changelog, "\n## ")[1:] {
		version, body, _ := strings.Cut(section, "\n")
		if released, err := semver.NewVersion(version); err == nil && !released.GreaterThan(installed) {
			continue
		}
		group := ""
		for entry := range strings.SplitSeq(strings.ReplaceAll(body, "\n- ", "\n\n"), "\n\n") {
			entry = strings.Join(strings.Fields(entry), " ")
			if heading, ok := strings.CutPrefix(entry, "### "); ok {
				group = heading
			} else if entry != "" && !strings.EqualFold(group, newFeatures) && group != fixes {
				note, err := parseEntry(entry)
				if err != nil {
					return nil, fmt.Errorf("changelog entry %.40q: %w", entry, err)
				}
				note.Version, note.Group = version, group
				notes = append(notes, note)
			}
		}
	}
	return notes, nil
}

func parseEntry(entry string) (upgradeNote, error) {
	text := comment.ReplaceAllString(entry, "")
	note := upgradeNote{Text: link.ReplaceAllString(text, "$1")}
	for _, match := range link.FindAllStringSubmatch(text, -1) {
		note.Pages = append(note.Pages, match[2])
	}
	match := comment.FindStringSubmatch(entry)
	if match == nil {
		return note, nil
	}
	for alternative := range strings.SplitSeq(match[1], "; ") {
		names, expression, _ := strings.Cut(alternative, " ")
		pattern, err := regexp.Compile(expression)
		if err != nil {
			return upgradeNote{}, err
		}
		for name := range strings.SplitSeq(names, ",") {
			if resources[name] == "" {
				return upgradeNote{}, fmt.Errorf("unknown resource %q", name)
			}
			note.conditions = append(note.conditions, condition{resources[name], pattern})
		}
	}
	return note, nil
}
