package xds

import (
	"bytes"
	"runtime"
	"testing"
)

func TestSharedResourcesHaveOneCopyOfTheirBytes(t *testing.T) {
	encoded := func(name, value string) *Resource { return new(Encoded(name, "test.Message", []byte(value))) }
	for _, name := range []string{"inbound", ""} {
		first, other := encoded(name, "content").Shared(), encoded(name, "another").Shared()
		runtime.GC()
		second := encoded(name, "content").Shared()
		if &first.Wire()[0] != &second.Wire()[0] || &first.Body.Value[0] != &second.Body.Value[0] {
			t.Errorf("two equal resources named %q have their own bytes", name)
		}
		if string(other.Body.Value) != "another" || !bytes.Equal(other.Wire(), encoded(name, "another").Wire()) {
			t.Errorf("the resource named %q became %q", name, other.Wire())
		}
		runtime.KeepAlive(first)
	}
}
