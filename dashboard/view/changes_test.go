package view

import (
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

func TestChangesStartIsNeverBeforeTheComparedTime(t *testing.T) {
	for comparedMs, wantMs := range map[int64]int64{5000: 5000, 5001: 6000, 5999: 6000} {
		got := ChangesOf(&adminpb.CompareResponse{}, &adminpb.CompareRequest{FromUnixMs: comparedMs}).From.UnixMilli()
		if got != wantMs {
			t.Errorf("compared from %d ms: From is %d ms, want %d", comparedMs, got, wantMs)
		}
	}
}
