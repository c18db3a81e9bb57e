package main

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"helm.sh/helm/v4/pkg/chart/v2/loader"
)

const source = "../../.."

func TestPackagedChartCarriesTheVersion(t *testing.T) {
	for described, want := range map[string]string{
		"v1.2.3":             "1.2.3",
		"v1.2.3-4-g0a1b2c3d": "1.2.3-4-g0a1b2c3d",
		"01234567":           "0.0.0-g01234567",
		"0a1b2c3d-dirty":     "0.0.0-g0a1b2c3d-dirty",
	} {
		file, err := pack(source, release{version: described}, t.TempDir(), time.Unix(1e9, 0))
		if err != nil {
			t.Fatalf("version %s: %v", described, err)
		}
		chart, err := loader.Load(file)
		if err != nil {
			t.Fatalf("version %s: %v", described, err)
		}
		if got := chart.Metadata; got.Version != want || got.AppVersion != described {
			t.Errorf("version %s, appVersion %s; want %s and %s", got.Version, got.AppVersion, want, described)
		}
		if len(chart.Templates) == 0 {
			t.Error("the package has no templates")
		}
		if subcharts := chart.Dependencies(); len(subcharts) != 1 || len(subcharts[0].Files) == 0 {
			t.Error("the package has no CRD files")
		}
		for _, f := range chart.Files {
			if strings.HasSuffix(f.Name, ".go") {
				t.Errorf("the package contains %s", f.Name)
			}
		}
	}
}

func TestPackagedChartIgnoresFileTimes(t *testing.T) {
	copied := t.TempDir()
	cp := exec.Command("cp", "-r", "--parents", "deploy/chart", "LICENSE", "NOTICE", copied)
	cp.Dir = source
	if out, err := cp.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	var packages [2][]byte
	for i, dir := range []string{source, copied} {
		file, err := pack(dir, release{version: "v1.2.3"}, t.TempDir(), time.Unix(1e9, 0))
		if err != nil {
			t.Fatal(err)
		}
		if packages[i], err = os.ReadFile(file); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(packages[0], packages[1]) {
		t.Error("the packages of the chart and of its copy differ")
	}
}
