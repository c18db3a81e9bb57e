package fedbench

import (
	"encoding/xml"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestMembersImportFromHubsAndThreeToThirtyOthers(t *testing.T) {
	const size = 300
	for member := range size {
		exporters := Exporters(member, size)
		others := slices.DeleteFunc(slices.Clone(exporters), func(i int) bool { return i < Hubs })
		hubs := Hubs
		if member < Hubs {
			hubs--
		}
		if len(exporters)-len(others) != hubs || len(others) < 3 || len(others) > 30 || slices.Contains(exporters, member) {
			t.Errorf("member %d imports from %v", member, exporters)
		}
	}
	if n := len(Exporters(Busiest, size)); n != 30 {
		t.Errorf("the busiest member has %d exporters, want 30", n)
	}
}

func TestPlotShowsTheLatestResultOfEachSize(t *testing.T) {
	path := filepath.Join(t.TempDir(), "results.json")
	var results []Result
	for _, r := range []Result{
		{Members: 1000, Sampled: 10, JoinBytes: 150e3}, {Members: 10, Sampled: 10, JoinBytes: 1}, {Members: 10, Sampled: 10, JoinBytes: 12.5e3},
	} {
		var err error
		if results, err = Store(path, r); err != nil {
			t.Fatal(err)
		}
	}
	var image struct {
		Panels []struct {
			Texts []string `xml:"text"`
		} `xml:"g"`
	}
	if err := xml.Unmarshal(Plot(results), &image); err != nil || len(image.Panels) != len(panels) {
		t.Fatalf("%d panels, error %v", len(image.Panels), err)
	}
	if diff := cmp.Diff([]string{"One join, per member (kB)", "12.5", "10", "150", "1000"}, image.Panels[1].Texts); diff != "" {
		t.Errorf("the panel of joins (-want +got):\n%s", diff)
	}
}
