package translate

import (
	"maps"
	"strings"
	"testing"

	statsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/stats/v3"

	"isthmus.dev/isthmus/xds/xdsname"
)

func TestSplitRestoresJoinedTags(t *testing.T) {
	for _, c := range []struct {
		why, tags string
		values    map[string]string
	}{
		{"empty values", "service peer code grpc", map[string]string{"service": "http/a", "code": "200"}},
		{"a separator in the SNI", "service peer principal", map[string]string{"service": "a\x1fb\x1fc", "principal": "spiffe://p"}},
		{"a separator in a route's name", "route service code", map[string]string{"route": "a\x1fb", "service": "http/a", "code": "503"}},
		{"one tag", "service", map[string]string{"service": "a\x1fb"}},
	} {
		var tags []*statsv3.Config_Tag
		got, want := map[string]string{}, map[string]string{}
		for name := range strings.FieldsSeq(c.tags) {
			tags, want[name] = append(tags, tag(name, c.values[name])), c.values[name]
		}
		one := oneTag(tags)[0]
		xdsname.SplitTag(got, one.Name, one.ValueFormat)
		if !maps.Equal(got, want) {
			t.Errorf("%s: split into %q, want %q", c.why, got, want)
		}
	}
}
