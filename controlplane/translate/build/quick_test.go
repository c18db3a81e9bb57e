//go:build !integration

package build

import (
	"flag"
	"log"
	"testing"
)

// TestMain makes the quick tier run as -short does: without Envoy, and with a fifth of each property's inputs.
func TestMain(m *testing.M) {
	flag.Parse()
	if err := flag.Set("test.short", "true"); err != nil {
		log.Fatal(err)
	}
	m.Run()
}
