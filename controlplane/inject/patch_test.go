package inject

import (
	"encoding/json"
	"testing"
)

const patchable = `{"list":[1,2,3],"one":[{"a":1}],"null":null,"a/b~":{"big":9007199254740993}}`

// The helper patched compares Apply with the API server's library, here and for every pod in the other tests.
func TestApplyFollowsRFC6902(t *testing.T) {
	for _, operations := range [][]Operation{
		nil,
		{{Op: "add", Path: "/list/0", Value: 0}, {Op: "add", Path: "/list/4", Value: 4}, {Op: "add", Path: "/list/-", Value: 5}},
		{{Op: "move", From: "/list/0", Path: "/list/2"}, {Op: "move", From: "/list/1", Path: "/list/0"}},
		{{Op: "remove", Path: "/one/0/a"}, {Op: "remove", Path: "/one/0"}, {Op: "remove", Path: "/null"}},
		{{Op: "add", Path: "/null", Value: struct{}{}}, {Op: "add", Path: "/null/~01", Value: "x"}, {Op: "add", Path: "/a~1b~0/c", Value: 1}},
	} {
		patched(t, []byte(patchable), operations)
	}
}

func TestApplyRejectsAPathThatLeadsNowhere(t *testing.T) {
	for _, o := range []Operation{
		{Op: "add", Path: "/null/a"}, {Op: "add", Path: "/absent/a"}, {Op: "add", Path: "/list/4"}, {Op: "add", Path: "/list/a"},
		{Op: "add", Path: "/list/0/a"}, {Op: "add", Path: "/list/-/a"}, {Op: "remove", Path: "/list/3"}, {Op: "remove", Path: "/absent"},
		{Op: "move", From: "/list/3", Path: "/list/0"},
	} {
		if got, err := Apply(json.RawMessage(patchable), []Operation{o}); err == nil {
			t.Errorf("%+v gives %v, want an error", o, got)
		}
	}
}
