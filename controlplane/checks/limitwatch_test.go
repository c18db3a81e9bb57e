package checks

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"math/big"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/limits"
	"isthmus.dev/isthmus/trust/observer"
)

const day = 24 * time.Hour

func TestKeyStoreIsProbedRarelyUntilItFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var probes atomic.Int32
		var sealed atomic.Bool
		m := &LimitMonitor{Probe: func() []limits.Reading {
			probes.Add(1)
			if sealed.Load() {
				return []limits.Reading{{Limit: limits.RootKeyStore, Err: errors.New("sealed")}}
			}
			return []limits.Reading{{Limit: limits.RootKeyStore}}
		}}
		go func() { _ = m.Run(t.Context()) }()
		time.Sleep(probeInterval - time.Second)
		if got := m.Check(t.Context())(nil); probes.Load() != 1 || len(got) != 0 {
			t.Errorf("got %d probes and the checks %v, want 1 and none", probes.Load(), got)
		}
		sealed.Store(true)
		time.Sleep(2 * interval)
		if m.Readings()[0].Err == nil {
			t.Error("the failure is not reported")
		}
		sealed.Store(false)
		time.Sleep(interval)
		if err := m.Readings()[0].Err; err != nil {
			t.Errorf("after the recovery: %v", err)
		}
	})
}

func TestCheckNamesAllAndMetricsGetTheWorst(t *testing.T) {
	m := &LimitMonitor{Sources: []LimitSource{func(context.Context) []limits.Reading {
		return []limits.Reading{limits.SharedSlots.Count("a", 4000), limits.SharedSlots.Count("b", 5000), limits.SharedSlots.Count("c", 1)}
	}}}
	got := m.Check(t.Context())(nil)
	if len(got) != 1 || strings.Count(got[0].Message, "in use") != 2 {
		t.Errorf("got %v, want one check that names two services", got)
	}
	if got := m.Readings(); len(got) != 1 || got[0].Object != "b" {
		t.Errorf("got %v, want the reading of b", got)
	}
}

func TestOnlyUnreplacedLastingCredentialsWarn(t *testing.T) {
	now := time.Now()
	issued := func(name string, age, life time.Duration) observer.Credential {
		return observer.Credential{Name: name, Created: now.Add(-age), Ends: now.Add(life - age)}
	}
	got := limits.Merge(nil, LimitsOfCredentials("admin", &x509.Certificate{NotAfter: now.Add(365 * day)}, []observer.Credential{
		issued("forgotten", 29*day, 30*day), issued("renewed", 29*day, 30*day), issued("renewed", 0, 30*day), issued("brief", day-time.Hour, day),
	}), now)
	if len(got) != 1 || strings.Count(got[0].Message, "expires") != 1 || !strings.Contains(got[0].Message, "admin forgotten") {
		t.Errorf("got %v, want a warning about the forgotten credential", got)
	}
}

func TestSecretWithOnlyCAsWarnsOfItsCAAndCRL(t *testing.T) {
	now := time.Now()
	public, key, _ := ed25519.GenerateKey(rand.Reader)
	ca := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: now.Add(day), KeyUsage: x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}}
	caDER, caErr := x509.CreateCertificate(rand.Reader, ca, ca, public, key)
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: now.Add(-2 * day), NextUpdate: now.Add(-day)}
	crlDER, crlErr := x509.CreateRevocationList(rand.Reader, list, ca, key)
	if err := errors.Join(caErr, crlErr); err != nil {
		t.Fatal(err)
	}
	secret := &mesh.Credential{
		Name: mesh.CredentialName{Namespace: "shop", Name: "clients"}, OnlyCAs: true,
		CA:  pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: caDER}),
		CRL: pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: crlDER}),
	}
	s, read := &world.Snapshot{}, world.SecretStates{}.With(map[string]*mesh.SecretState{"clients": {Credential: secret}})
	s.Secrets = s.Secrets.With(map[mesh.WorkloadName]*world.SecretStates{{Name: "gateway"}: &read})
	got := limits.Merge(nil, LimitsOfSnapshot(s), now)
	if len(got) != 1 || !strings.Contains(got[0].Message, "CA in a TLS Secret (shop/clients) expires") ||
		!strings.Contains(got[0].Message, "CRL in a TLS Secret (shop/clients) expired") {
		t.Errorf("got %v, want one check that names the CA and the CRL", got)
	}
}
