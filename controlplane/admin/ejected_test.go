package admin

import (
	"bytes"
	"compress/gzip"
	"maps"
	"slices"
	"strings"
	"testing"
)

func zipped(text string) []byte {
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	_, _ = z.Write([]byte(text)) // a buffer takes all
	z.Close()
	return out.Bytes()
}

// TestReadEjected: an Envoy's own page says whom it keeps calls away from.
func TestReadEjected(t *testing.T) {
	zip := func(text string) *bytes.Buffer { return bytes.NewBuffer(zipped(text)) }
	got, err := readEjected(zip(`{"cluster_statuses":[{"name":"outbound|80||a","added_via_api":true,"host_statuses":[
		{"address":{"socket_address":{"address":"10.0.0.1","port_value":80}},"health_status":{"eds_health_status":"HEALTHY","failed_outlier_check":true}},
		{"address":{"socket_address":{"address":"10.0.0.2","port_value":80}},"health_status":{"eds_health_status":"HEALTHY"}}]},
		{"name":"outbound|80||b","host_statuses":[{"address":{"envoy_internal_address":{"server_listener_name":"slots","endpoint_id":"west/s0g1"}},"health_status":{"failed_outlier_check":true}}]}]}`))
	if want := []string{"outbound|80||a 10.0.0.1:80", "outbound|80||b west/s0g1"}; err != nil || !slices.Equal(slices.Sorted(maps.Keys(got)), want) {
		t.Errorf("got %v, %v, want %q", got, err, want)
	}
	for _, bad := range []*bytes.Buffer{bytes.NewBufferString("<html>"), zip("<html>"), zip(`{"cluster_statuses":[`), {}} {
		if _, err := readEjected(bad); err == nil || !strings.HasPrefix(err.Error(), "read Envoy's endpoints") {
			t.Errorf("a broken page gives %v", err)
		}
	}
}
