package ca

import (
	"crypto/x509"
	"testing"
	"time"
)

func TestOnlySoakBuildShortensLifetimes(t *testing.T) {
	for _, tt := range []struct {
		isCA        bool
		usual, soak time.Duration
	}{{false, WorkloadLeafLife, 4 * time.Minute}, {true, IntermediateLife, 12 * time.Minute}, {true, RootLife, RootLife}} {
		template := &x509.Certificate{IsCA: tt.isCA}
		if backdate, got := validity(template, tt.usual); got != tt.usual || backdate != Backdate {
			t.Errorf("lifetime %v became %v, backdated by %v", tt.usual, got, backdate)
		}
		soakPeriod = "4m"
		_, got := validity(template, tt.usual)
		soakPeriod = ""
		if got != tt.soak {
			t.Errorf("in a soak build, lifetime %v became %v, want %v", tt.usual, got, tt.soak)
		}
	}
}
