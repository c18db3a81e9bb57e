package checks

import (
	"slices"
	"testing"
	"time"
)

// Helpers that measure a lab.

const (
	pairs = 20 // of pods, with a sidecar and without
	// manyServices with endpointsEach are what a large cluster has.
	manyServices  = 1000
	endpointsEach = 100
	// idle is how long writes are counted while nothing happens.
	idle = 60 * time.Second
)

// ownLab starts one with the images, for as long as a benchmark runs.
func ownLab(b *testing.B, name string, args ...string) []*cluster {
	s, err := up(name, args...)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := down(name); err != nil {
			b.Error(err)
		}
	})
	all, err := connect(name, s)
	if err == nil {
		err = loadImages(name, all)
	}
	if err != nil {
		b.Fatal(err)
	}
	return all
}

const followed = `
apiVersion: v1
kind: Namespace
metadata: {name: NS, labels: {isthmus.dev/inject: enabled}}
---
apiVersion: v1
kind: Service
metadata: {name: moving, namespace: NS}
spec: {ports: [{name: http, port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: moving, namespace: NS, labels: {kubernetes.io/service-name: moving}}
addressType: IPv4
ports: [{name: http, port: 8080}]
endpoints: [{addresses: [10.99.0.1]}]
`

// percentile is in milliseconds, by nearest rank.
func percentile(all []time.Duration, p int) float64 {
	return slices.Sorted(slices.Values(all))[(len(all)*p+99)/100-1].Seconds() * 1000
}
