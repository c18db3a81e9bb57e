package chart

import (
	"regexp"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/engine"

	"isthmus.dev/isthmus/deploy/installation"
)

func TestNothingIsPulledFromThePlaceholder(t *testing.T) {
	const everything = "cni.enabled=true,ingress.enabled=true,dashboard.enabled=true,controlPlane.hostNetwork=true," +
		"spire.enabled=true,federation.name=mesh.example.com,federation.cluster=east"
	for set, never := range map[string]bool{
		"image.tag=latest": true, "image.pullPolicy=Always": true, "image.registry=isthmus.dev": true,
		"image.registry=Isthmus.dev:443/mesh": true, "image.registry=example.com/isthmus.dev": false,
		"image.registry=isthmus.dev.example.com": false,
	} {
		rendered, err := Rendered(nil, []string{everything, set})
		if err != nil {
			t.Fatal(err)
		}
		own := len(regexp.MustCompile(`image[:=] ?\S+/(controlplane|proxy):`).FindAll(rendered, -1))
		want := 0 // SPIRE's image is pulled in either case
		if never {
			want = own
		}
		if got := len(regexp.MustCompile(`(imagePullPolicy: |pull-policy=)Never`).FindAll(rendered, -1)); got != want || own == 0 {
			t.Errorf("%s: %d images are never pulled, want %d of our %d", set, got, want, own)
		}
	}
}

func TestPublishedChartKnowsItsImages(t *testing.T) {
	for _, c := range []struct{ set, running, want string }{
		{"", "", "example.com/release/controlplane:7"},
		{"", "example.com/earlier/controlplane:6", "example.com/release/controlplane:7"},
		{"image.registry=example.com/mirror", "isthmus.dev/controlplane:6", "example.com/mirror/controlplane:7"},
		{"image.tag=8", "isthmus.dev/controlplane:6", "isthmus.dev/controlplane:8"},
		{"image.pullPolicy=Never", "", "isthmus.dev/controlplane:7"},
	} {
		chart, err := load()
		if err != nil {
			t.Fatal(err)
		}
		chart.Metadata.Annotations = map[string]string{installation.RegistryAnnotation: "example.com/release", installation.TagAnnotation: "7"}
		given, cluster := map[string]any{}, existing{metadata: map[string]string{}}
		if err := Set(given, "crds.istio=false,"+c.set); err != nil {
			t.Fatal(err)
		}
		if c.running != "" {
			cluster.metadata["isthmus-controlplane"] = "{}\nspec: {template: {spec: {containers: [{image: '" + c.running + "'}]}}}"
		}
		values, err := util.ToRenderValues(chart, given, common.ReleaseOptions{Name: "mesh", Namespace: Namespace}, nil)
		if err != nil {
			t.Fatal(err)
		}
		rendered, err := engine.RenderWithClientProvider(chart, values, cluster)
		if got := rendered["isthmus/templates/controlplane.yaml"]; err != nil || !strings.Contains(got, "image: "+c.want+"\n") {
			t.Errorf("%+v: got %s, %v", c, regexp.MustCompile(`image: .*`).FindString(got), err)
		}
	}
}
