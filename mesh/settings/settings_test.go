package settings

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestTableHasEveryKeyInSource(t *testing.T) {
	key := regexp.MustCompile(`isthmus\.dev/\w[\w-]*`)
	// The module, API versions, images, condition types and a controller's name.
	notKey := regexp.MustCompile(`/(isthmus|v\d\w*|controlplane|[A-Z]\w*|gateway-controller)$`)
	root, found := os.DirFS("../.."), 0
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case d.IsDir() && (d.Name()[0] == '.' || slices.Contains([]string{"test", "testdata", "hack", "node_modules", "dist"}, d.Name())):
			return fs.SkipDir
		case strings.HasSuffix(name, "_test.go") || !slices.Contains([]string{".go", ".yaml", ".tpl", ".ts", ".tsx"}, path.Ext(name)):
			return nil
		}
		text, err := fs.ReadFile(root, name)
		for _, k := range key.FindAllString(string(text), -1) {
			if slices.ContainsFunc(table, func(s *Setting) bool { return s.Key == strings.TrimSuffix(k, "-") }) {
				found++
			} else if !notKey.MatchString(k) {
				t.Errorf("%s uses %s: add it to mesh/settings/table.go", name, k)
			}
		}
		return err
	})
	if err != nil || found <= len(table) {
		t.Fatalf("found only %d keys: %v", found, err)
	}
}

func TestRowsAreComplete(t *testing.T) {
	seen := map[string]bool{}
	for _, s := range All() {
		_, badFallback := s.Parse(s.Fallback)
		for problem, has := range map[string]bool{
			"is listed twice":                       seen[s.Name()] || s.Field != "" && Field(s.Field) != s,
			"needs Doc and Default":                 s.Doc == "" || s.Default == "" && !s.Internal,
			"needs On or LabelOn":                   s.Key != "" && len(s.On)+len(s.LabelOn) == 0,
			"needs a Field, being on MeshSettings":  s.Field == "" && slices.Contains(s.On, "MeshSettings"),
			"needs Max":                             s.Type == Int && s.Max == 0,
			"cannot have a Key, being a ListMap":    s.Type == ListMap && s.Key != "",
			"has an invalid Fallback":               s.Fallback != "" && badFallback != nil,
			"would lose a restriction, if mistyped": s.Restricts && s.Lenient && s.Fallback == "",
		} {
			if has {
				t.Errorf("%s %s", s.Name(), problem)
			}
		}
		seen[s.Name()] = true
	}
}

func TestEverySingleTypoOfARestrictionIsRecognized(t *testing.T) {
	for _, s := range All() {
		for i := 0; s.Restricts && i < len(s.Key); i++ {
			head, tail := s.Key[:i], s.Key[i:]
			typos := []string{head + tail[1:], head + "x" + tail, head + "z" + tail[1:], head + strings.ToUpper(tail)}
			if len(tail) > 1 {
				typos = append(typos, head+tail[1:2]+tail[:1]+tail[2:])
			}
			for _, typo := range typos {
				if m := Check(s.On[0], typo, false); m == nil || m.Meant != s {
					t.Errorf("%s: got %+v, want %s", typo, m, s.Key)
				}
			}
		}
	}
}
