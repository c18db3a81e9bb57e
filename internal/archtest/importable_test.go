package archtest_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/internal/archtest"
)

func TestImportablePackagesAreAClosedList(t *testing.T) {
	graph, err := archtest.Load(root)
	if err != nil {
		t.Fatal(err)
	}
	listed, err := os.ReadFile("importable.txt")
	if err != nil {
		t.Fatal(err)
	}
	private := regexp.MustCompile(`^(cmd|hack|test)(/|$)|(^|/)internal(/|$)`)
	var got []string
	for _, path := range graph.Own("...") {
		if path = strings.TrimPrefix(path, archtest.Module+"/"); !private.MatchString(path) {
			got = append(got, path)
		}
	}
	if diff := cmp.Diff(regexp.MustCompile(`(?m)^[^#\n].*`).FindAllString(string(listed), -1), got); diff != "" {
		t.Errorf("the importable packages differ from importable.txt (-listed +found):\n%s", diff)
	}
}
