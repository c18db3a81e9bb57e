package main

import (
	"strings"
	"testing"
)

func TestEveryCommandHasValidExample(t *testing.T) {
	for _, c := range append(command().Commands(), command()) {
		words := strings.Fields(c.Example)
		if !strings.HasPrefix(strings.Join(words, " "), c.CommandPath()+" ") {
			t.Errorf("%s has no example that runs it: %q", c.CommandPath(), c.Example)
			continue
		}
		found, args, err := command().Find(words[1:])
		if err == nil {
			err = found.ParseFlags(args)
		}
		if err == nil {
			err = found.ValidateRequiredFlags()
		}
		if err != nil {
			t.Errorf("example of %s: %v", c.CommandPath(), err)
		}
	}
}
