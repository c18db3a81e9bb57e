package resource_test

import (
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/config"
)

func TestAllocationsAreAMultipleOfDecodingOnce(t *testing.T) {
	const deployment = `---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web%d, namespace: shop}
spec: {template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: web, ports: [{containerPort: 80}]}]}}}
`
	const pod = "---\n{apiVersion: v1, kind: Pod, metadata: {name: one, namespace: shop}, spec: {containers: [{name: c, image: c}]}}\n"
	var file strings.Builder
	for i := range 300 {
		fmt.Fprintf(&file, deployment, i)
	}
	once := testing.AllocsPerRun(1, func() { config.DecodeForKubernetes([]config.File{{Data: []byte(file.String())}}, "") })
	for _, c := range []struct {
		why, command, more string
		most               float64
	}{
		{"Istio's configuration needs no second pass", "analyze", "", 1.3},
		{"without Pods, no patch is applied", "migrate", "", 3.6},
		{"the pods after the move are not copied", "migrate", pod, 6.5},
	} {
		got := testing.AllocsPerRun(1, func() { (*istioCluster)(nil).run(t, file.String()+c.more, c.command, "-o", "name") })
		if got > c.most*once {
			t.Errorf("%s: %s allocates %.2f times as often as one decoding, want at most %.1f", c.why, c.command, got/once, c.most)
		}
	}
}
