package replica

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/replica/mirror"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// test/compat/record-replica.sh copies this file into a release, and runs it there with this flag.
var describe = flag.String("describe", "", "directory of a recorded stream, in which to write the file values")

// Neither gob nor JSON reports a field that the reader lacks, so the test compares what the release itself decoded.
func TestStreamOfPreviousReleaseDecodesWhole(t *testing.T) {
	if *describe != "" {
		lines := slices.Sorted(maps.Keys(decodeStream(t, *describe)))
		noError(t, os.WriteFile(filepath.Join(*describe, "values"), []byte(strings.Join(lines, "\n")), 0o600))
		return
	}
	fixtures, _ := filepath.Glob("testdata/*.tar.gz")
	if len(fixtures) == 0 {
		t.Fatal("no stream is recorded")
	}
	for _, fixture := range fixtures {
		dir := t.TempDir()
		noError(t, exec.Command("tar", "-C", dir, "-xzf", fixture).Run())
		want, err := os.ReadFile(filepath.Join(dir, "values"))
		noError(t, err)
		got := decodeStream(t, dir)
		for line := range strings.SplitSeq(string(want), "\n") {
			unread := strings.HasPrefix(line, "authority.Former ") // until: 10. 0.8.0 sends this field, but its followers ignore it.
			if !got[line] && !unread {
				t.Errorf("%s: lost %s", fixture, line)
			}
		}
	}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// foldedState is a platform.State without a goroutine.
type foldedState struct{ world.Folded }

func (*foldedState) Watch(context.Context) <-chan struct{} { return nil }

func (f *foldedState) Send(_ context.Context, updates ...mesh.Update) error {
	f.Folded = f.Apply(updates...)
	return nil
}

// decodeStream returns the values of both directions' messages, and of the state that a follower builds from them.
func decodeStream(t *testing.T, dir string) leaves {
	out, state := leaves{}, mirror.New(&foldedState{})
	out.add("report", reflect.ValueOf(messagesIn[report](t, filepath.Join(dir, "report"))))
	for _, u := range messagesIn[update](t, filepath.Join(dir, "update")) {
		out.add("update", reflect.ValueOf(u))
		noError(t, state.Apply(t.Context(), u.Changes, u.Complete))
		if u.Authority != nil {
			a, err := decodeAuthority(u.Authority)
			noError(t, err)
			encoded, err := json.Marshal(a.data)
			noError(t, err)
			out.addJSON(t, "authority", encoded)
		}
	}
	changes, err := mirror.Diff(&world.Snapshot{}, state.Snapshot(), false)
	noError(t, err)
	for _, c := range changes {
		out.addJSON(t, c.Entry.Kind+c.Entry.Key, c.Value)
	}
	return out
}

func messagesIn[M any](t *testing.T, file string) (all []M) {
	data, err := os.ReadFile(file)
	noError(t, err)
	for decoder := gob.NewDecoder(bytes.NewReader(data)); ; {
		var m M
		err := decoder.Decode(&m)
		if errors.Is(err, io.EOF) {
			return all
		}
		noError(t, err)
		all = append(all, m)
	}
}

// leaves is a set of lines "path = value".
type leaves map[string]bool

func (l leaves) addJSON(t *testing.T, path string, encoded []byte) {
	var v any
	noError(t, json.Unmarshal(encoded, &v))
	l.add(path, reflect.ValueOf(v))
}

func (l leaves) add(path string, v reflect.Value) {
	switch kind := v.Kind(); {
	case kind == reflect.Invalid:
		l[path+" = nil"] = true
	case kind == reflect.Pointer || kind == reflect.Interface:
		l.add(path, v.Elem())
	case kind == reflect.Struct && v.NumField() > 0 && v.Type().Field(0).IsExported():
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() {
				l.add(path+"."+f.Name, v.Field(i))
			}
		}
	case kind == reflect.Map:
		for key, value := range v.Seq2() {
			if key.Kind() == reflect.String {
				l.add(path+"."+key.String(), value)
				continue
			}
			l.add(path+".key", key)
			l.add(path+".value", value)
		}
	case kind == reflect.Slice && v.Len() > 0 && v.Type().Elem().Kind() != reflect.Uint8:
		for _, element := range v.Seq2() {
			l.add(path+"[]", element)
		}
	default:
		encoded, err := json.Marshal(v.Interface())
		l[fmt.Sprintf("%s = %.80s %v", path, encoded, err)] = true
	}
}
