package arch_test

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// streamState matches the ways to find out whether a member's catalogue stream is open or idle. members.Contact hides the
// two fields, unless code names the PeerStatus in it.
var streamState = regexp.MustCompile(`\.PeerStatus\b|\.Streams\(\)|(?i:subscriber)\.Status\b|(?i:plan)\.(Idle|Expected|Want)\(`)

func TestOnlyMembersReadsStreamState(t *testing.T) {
	owners := []string{"federation/streams", "federation/streams/streamplan", "federation/members"}
	const released = "func (c *Core) Streams() []streams.PeerStatus { return c.subscriber.Status() }"
	source, sawReleased := os.DirFS(root), false
	visit := func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") || slices.Contains(owners, path.Dir(name)) {
			return err
		}
		text, err := fs.ReadFile(source, name)
		for i, line := range strings.Split(string(text), "\n") {
			switch {
			case !streamState.MatchString(line):
			case line == released:
				sawReleased = true
			default:
				t.Errorf("%s:%d reads the state of a stream: use a Verdict or a Contact of federation/members", name, i+1)
			}
		}
		return err
	}
	for _, dir := range []string{"federation", "controlplane"} {
		if err := fs.WalkDir(source, dir, visit); err != nil {
			t.Fatal(err)
		}
	}
	if !sawReleased {
		t.Errorf("the rule does not match %q any more: update streamState", released)
	}
}
