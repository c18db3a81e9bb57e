package config

import (
	"fmt"
	"testing"
)

func TestInvalidHostOwnersStillReserve(t *testing.T) {
	for row, want := range map[string]string{
		`"b.test": ["*"]`:            "map[a.test:[shop] b.test:[]]",
		`"b.test": ["lab", "No No"]`: "map[a.test:[shop] b.test:[lab]]",
		`"b.test": "lab"`:            "map[a.test:[shop] b.test:[lab]]",
		`".B.test": ["lab"]`:         "map[a.test:[shop] b.test:[lab]]",
		`"b.*.test": ["lab"]`:        "map[a.test:[shop]]",
		`"": ["lab"]`:                "map[a.test:[shop]]",
	} {
		got, findings := storedSettings("", `"hostOwners": {"a.test": ["shop"], `+row+`}`)
		if !HasError(findings) || fmt.Sprint(got.Owners()) != want {
			t.Errorf("%s: got %v with %v, want an error and %s", row, got.Owners(), findings, want)
		}
	}
}
