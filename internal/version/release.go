package version

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/internal/hint"
)

// Release is the N of the release 0.N.0 that this build is, or leads to. A release works with the one before it and the one
// after it. Code that exists only for a rollout beside release N-1 has a comment that starts with "until:" and N+1, and
// test/arch fails when Release reaches that number.
const Release = 9

// Unannounced is the release of a peer that sends none.
const Unannounced = 8

// CodeUnsupported is the code of the errors of [Check].
const CodeUnsupported = "release_unsupported"

// Name returns the version of a release.
func Name(release int) string { return fmt.Sprintf("0.%d.0", release) }

// Supports reports whether this release works with another.
func Supports(release int) bool { return Release-1 <= release && release <= Release+1 }

// Check returns an error that names the peer and the step to take, unless this release works with the peer's.
func Check(peer string, release int) error {
	if Supports(release) {
		return nil
	}
	err := fmt.Errorf("%s runs release %s, but release %s needs %s or later", peer, Name(release), Name(Release), Name(Release-1))
	step := "upgrade it to " + Name(Release-1) + " first"
	if release > Release {
		err = fmt.Errorf("%s runs release %s, but release %s needs %s or earlier", peer, Name(release), Name(Release), Name(Release+1))
		step = "upgrade the older side to " + Name(Release+1) + " first"
	}
	return hint.Wrap(hint.Code(err, CodeUnsupported), step+"; see docs/operations/upgrade.md")
}

// releaseCommits has the commit of each release from 0.1.0 on. Without a Git tag, a build of a release is named by its commit,
// alone or after the release before it.
const releaseCommits = "afcd4a57 24c33dad 7f4d5442 733aa107 bd364d8b 21c53458 2400697e 972b4f14"

var numbered = regexp.MustCompile(`^v?0\.(\d{1,4})\.\d+`)

// ReleaseOf returns the latest release that a build includes, given its version or image tag. It reports false for any other text.
func ReleaseOf(build string) (int, bool) {
	for i, commit := range strings.Fields(releaseCommits) {
		if strings.Contains(build, commit) {
			return i + 1, true
		}
	}
	match := numbered.FindStringSubmatch(build)
	if match == nil {
		return 0, false
	}
	release, err := strconv.Atoi(match[1])
	return release, err == nil
}
