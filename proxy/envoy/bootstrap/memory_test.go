package bootstrap

import (
	"testing"

	heapv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/resource_monitors/fixed_heap/v3"

	"isthmus.dev/isthmus/mesh"
)

func TestIngressShedsLoadBelowItsMemoryLimit(t *testing.T) {
	const mib = 1 << 20
	for limit, want := range map[uint64]uint64{0: 8192, 96: 48, 256: 192, 1000: 800, 65536: 8192} {
		b, err := New(Config{Kind: mesh.Ingress, Instance: "a", Namespace: "b", AdminSocket: "/a", ADSSocket: "/b", Memory: limit * mib})
		if err != nil {
			t.Fatal(err)
		}
		var heap heapv3.FixedHeapConfig
		err = b.OverloadManager.ResourceMonitors[1].GetTypedConfig().UnmarshalTo(&heap)
		if err != nil || heap.MaxHeapSizeBytes != want*mib {
			t.Errorf("with a limit of %d MiB, the heap may have %d bytes, want %d MiB; error: %v", limit, heap.MaxHeapSizeBytes, want, err)
		}
	}
}
