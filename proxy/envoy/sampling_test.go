package envoy

import (
	"net/url"
	"testing"
)

func TestSamplingRateIsSentAsAFraction(t *testing.T) {
	query, err := url.ParseQuery(difference(nil, Switches{SamplingKey: 100}))
	if want := `{"numerator":100,"denominator":"TEN_THOUSAND"}`; err != nil || query.Get(SamplingKey) != want {
		t.Errorf("got %v, %v; want %s", query, err, want)
	}
}
