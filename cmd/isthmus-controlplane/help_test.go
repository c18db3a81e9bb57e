package main

import (
	"strings"
	"testing"
)

func TestCommandHasValidExample(t *testing.T) {
	c := command()
	args, ok := strings.CutPrefix(strings.TrimSpace(c.Example), c.Name()+" ")
	if !ok {
		t.Fatalf("%s has no example that runs it: %q", c.Name(), c.Example)
	}
	if err := c.ParseFlags(strings.Fields(args)); err != nil {
		t.Error(err)
	}
}
