package sidecarfile

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/internal/hint"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// applied returns the path of a file whose capture unit has run.
func applied(t *testing.T) string {
	path := Path(t.TempDir()+filesDir, "web")
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, []byte(full.Format()), 0o600))
	s, err := Open(path)
	must(t, err)
	must(t, s.Remember())
	return path
}

func TestBrokenFileKeepsItsLastValidSettings(t *testing.T) {
	write := func(text string) func(string) error {
		return func(path string) error { return os.WriteFile(path, []byte(text), 0o600) }
	}
	beforePorts, _, _ := strings.Cut(full.Format(), "# The Service's ports")
	for want, damage := range map[string]func(string) error{
		"unknown field": write(full.Format() + "lables: {}"),
		"empty":         write(""),
		"ends early":    write(beforePorts),
		"no such file":  func(path string) error { return os.RemoveAll(filepath.Dir(path)) },
		"not a regular": func(path string) error { must(t, os.Remove(path)); return os.Mkdir(path, 0o700) },
	} {
		path := applied(t)
		must(t, damage(path))
		for range 2 { // the first start must not replace the copy
			s, err := Open(path)
			must(t, err)
			must(t, s.Remember())
			if s.Format() != full.Format() || s.Broken == nil || !strings.Contains(s.Broken.Error(), want) || hint.Of(s.Broken) == "" {
				t.Errorf("%s: got the ports %v and %v, want the last valid settings and the mistake", want, s.Declared(), s.Broken)
			}
		}
		if got := Using(filepath.Dir(path), full.Enrollment); !slices.Equal(got, []string{"web"}) {
			t.Errorf("%s: got the sidecars %v, want web", want, got)
		}
	}
}

func TestValidEditReplacesTheCopyAndNamesReleasedPorts(t *testing.T) {
	path, edited := applied(t), full
	edited.InboundPorts = []uint16{82}
	must(t, os.WriteFile(path, []byte(edited.Format()), 0o600))
	s, err := Open(path)
	if err != nil || s.Broken != nil || !slices.Equal(s.Released, []uint16{81}) {
		t.Fatalf("got %v, %v and the released ports %v, want only port 81", err, s.Broken, s.Released)
	}
	must(t, s.Remember())
	must(t, os.Remove(path))
	if s, err = Open(path); err != nil || s.Format() != edited.Format() {
		t.Errorf("got the ports %v and %v, want the edited file's", s.Declared(), err)
	}
}

func TestUnambiguousNumbersAreAccepted(t *testing.T) {
	for _, number := range []string{"8080.0", "8.08e3", "0x1F90", "0o17620", "08080"} {
		f, err := parse("web", []byte("enrollment: host\nusers: [www-data]\ninboundPorts: ["+number+"]"))
		if err != nil || len(f.InboundPorts) != 1 || f.InboundPorts[0] != 8080 {
			t.Errorf("%s: got %v and %v, want port 8080", number, f.InboundPorts, err)
		}
	}
}

func TestMistakesNameTheLineAndTheFix(t *testing.T) {
	for text, want := range map[string][2]string{
		"drain: 30":                           {`line 3: drain must be a duration with a unit, not "30"`, "30s"},
		"lables: {}":                          {`line 3: unknown field "lables"`, `did you mean "labels"?`},
		"inboundPorts: 80":                    {"line 3: inboundPorts must be a list", "[80]"},
		"inboundPorts: [80.5]":                {"line 3: an item of inboundPorts must be a whole number", "80"},
		"inboundPorts: [0100]":                {"line 3: YAML does not read 0100 as a decimal", "leading zero"},
		"service: web\nports:\n- http:80":     {"line 5: an item of ports must be a mapping", "{name: http"},
		"service: web\nports:\n- {prot: 80}":  {`line 5: unknown field "prot"`, "did you mean"},
		"labels:\n\ta: b":                     {"line 4: not YAML: found character that cannot start any token", "spaces"},
		"zone: caf\xe9":                       {"line 3: the value \"caf\uFFFD\" is not UTF-8", "save the file"},
		"zone: {{ zone }}":                    {"line 3: the line has an unrendered template", "render"},
		"\nexcludeOutboundRanges: [10.0.0.1]": {"line 4: an item of excludeOutboundRanges must be a network", "/24"},
		"\n\nportOffset: 50":                  {"line 5: portOffset 50", "no other sidecar"},
	} {
		_, err := parse("web", []byte("enrollment: host\nusers: [www-data]\n"+text))
		if err == nil || !strings.Contains(err.Error(), want[0]) || !strings.Contains(hint.Of(err), want[1]) {
			t.Errorf("%q: got %v (%s), want %q", text, err, hint.Of(err), want)
		}
	}
}
