package accesslog

import (
	"reflect"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	tests := []struct {
		format string
		want   []Piece
		wrong  string
	}{
		{"", nil, ""},
		{"plain 100%%", []Piece{{Text: "plain 100"}, {Text: "%"}}, ""},
		{"%REQ(x-envoy-original-path?:path):20% x", []Piece{{Operators: []string{"REQ(X-ENVOY-ORIGINAL-PATH)", "REQ(:PATH)"}, Most: 20}, {Text: " x"}}, ""},
		{"%DURATION%ms", []Piece{{Operators: []string{"DURATION"}}, {Text: "ms"}}, ""},
		{"%REQ(COOKIE)%", nil, "%REQ(COOKIE)% is not supported"},
		{"%REQ(X-REQUEST-ID?COOKIE)%", nil, "%REQ(COOKIE)% is not supported"},
		{"%DYNAMIC_METADATA(a:b)%", nil, "%DYNAMIC_METADATA(A:B)% is not supported"},
		{"%DURATION", nil, "lacks its closing '%'"},
		{"%DURATION:x%", nil, "no valid length"},
		{strings.Repeat("a", MaxFormat+1), nil, "the limit is"},
	}
	for _, test := range tests {
		got, err := ParseFormat(test.format)
		if test.wrong == "" && (err != nil || !reflect.DeepEqual(got, test.want)) {
			t.Errorf("%.40q: %+v, %v; want %+v", test.format, got, err, test.want)
		}
		if test.wrong != "" && (err == nil || !strings.Contains(err.Error(), test.wrong)) {
			t.Errorf("%.40q: %v, want %q", test.format, err, test.wrong)
		}
	}
}

// TestIstio: Istio's own formats have no operator that there is not.
func TestIstio(t *testing.T) {
	formats := []string{DefaultText}
	for _, f := range DefaultFields() {
		formats = append(formats, f)
	}
	for _, f := range formats {
		if _, err := ParseFormat(f); err != nil {
			t.Errorf("%s: %v", f, err)
		}
	}
}
