package xdsproxy

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/xds"
)

func withResource(state xds.State, typeURL string, name, version int) xds.State {
	body := &anypb.Any{TypeUrl: typeURL, Value: bytes.Repeat([]byte{byte(version)}, 50)}
	return state.Apply(typeURL, []xds.Resource{{Name: fmt.Sprint(name), Version: fmt.Sprint(version), Body: body}}, nil)
}

// disk is a cache with so many load assignments.
type disk struct {
	*testing.T
	cacheWriter
}

func newDisk(t *testing.T, hosts int) *disk {
	d, state := &disk{t, cacheWriter{dir: t.TempDir()}}, xds.State{}
	for i := range hosts {
		state = withResource(state, xds.EndpointType, i, 0)
	}
	d.check(d.write(state))
	return d
}

func (d *disk) check(err error) {
	if d.Helper(); err != nil {
		d.Fatal(err)
	}
}

func (d *disk) file(name string) []byte {
	data, _ := os.ReadFile(filepath.Join(d.dir, name)) // a missing one is empty
	return data
}

func (d *disk) set(name string, data []byte) {
	d.check(os.WriteFile(filepath.Join(d.dir, name), data, 0o600))
}

// expect compares what this release loads, and what one without a journal does.
func (d *disk) expect(when string, current, older xds.State) {
	d.Helper()
	got, _, err := ReadCache(d.dir)
	d.check(err)
	if old, err := decodeCache(d.file(cacheFile)); err != nil || !same(got, current) || !same(old, older) {
		d.Fatalf("%s: this release loads the right state: %t; an older one: %t, %v", when, same(got, current), same(old, older), err)
	}
}

func TestChangeWritesAsMuchAmongTenTimesTheHosts(t *testing.T) {
	written := func(hosts int) int {
		d := newDisk(t, hosts)
		first := d.state
		d.check(d.write(withResource(first, xds.EndpointType, 0, 1)))
		d.check(d.write(d.state))
		d.expect("after a change", d.state, first)
		return len(d.file(journalFile))
	}
	if few, many := written(20), written(200); few != many {
		t.Errorf("a change writes %d bytes among 20 hosts, and %d among 200", few, many)
	}
}

func TestOnlyCertificatesAmongSecretsGoToTheJournal(t *testing.T) {
	d := newDisk(t, 100)
	put := func(s *tlsv3.Secret) {
		d.check(d.write(d.state.Apply(xds.SecretType, []xds.Resource{proxytest.Must(xds.New(s.Name, s))(t)}, nil)))
	}
	first := d.state
	for _, chain := range []string{"new", "renewed"} {
		certificate := &tlsv3.TlsCertificate{CertificateChain: inlineBytes([]byte(chain))}
		put(&tlsv3.Secret{Name: "site", Type: &tlsv3.Secret_TlsCertificate{TlsCertificate: certificate}})
		d.expect(chain, d.state, first)
	}
	put(&tlsv3.Secret{Name: "ca", Type: &tlsv3.Secret_ValidationContext{ValidationContext: &tlsv3.CertificateValidationContext{}}})
	d.expect("a CA", d.state, d.state)
	d.check(d.write(d.state.Apply(xds.SecretType, nil, []string{"site"})))
	d.expect("a removed key", d.state, d.state)
}

func TestJournalStaysAboutAsSmallAsTheCache(t *testing.T) {
	d := newDisk(t, 3)
	for version := range 12 {
		d.check(d.write(withResource(d.state, xds.EndpointType, 0, version)))
		got, _, err := ReadCache(d.dir)
		if size := len(d.file(journalFile)); err != nil || !same(got, d.state) || size > len(d.file(cacheFile))+64 {
			t.Fatalf("change %d: the journal has %d bytes, and is current: %t, %v", version, size, same(got, d.state), err)
		}
	}
}

func TestCrashLeavesAConfigurationThatWasWritten(t *testing.T) {
	d := newDisk(t, 10)
	first := d.state
	second := withResource(withResource(first, xds.ClusterType, 0, 1), xds.EndpointType, 0, 1)
	third := second.Apply(xds.ClusterType, nil, []string{"0"})
	d.check(d.write(second))
	ends := map[int]xds.State{len(d.file(journalFile)): second}
	d.check(d.write(third))
	journal, want := d.file(journalFile), first
	ends[len(journal)] = third
	for n := range len(journal) + 1 {
		if state, ok := ends[n]; ok {
			want = state
		}
		d.set(journalFile, journal[:n])
		d.expect(fmt.Sprint("cut at ", n), want, first)
	}
	journal[len(journal)-sha256.Size-1] ^= 1
	d.set(journalFile, journal)
	d.expect("a damaged record", second, first)

	// An older agent leaves the same files as a crash before the journal's removal.
	other := withResource(first, xds.EndpointType, 0, 9)
	d.set(cacheFile, proxytest.Must(encodeCache(other))(t))
	d.expect("the journal of another cache file", other, other)
	d.cacheWriter = cacheWriter{dir: d.dir}
	d.check(errors.Join(d.write(other), d.write(third)))
	d.expect("after a restart", third, other)

	d.check(os.Remove(filepath.Join(d.dir, cacheFile)))
	d.check(d.write(second))
	d.expect("a deleted cache file", second, second)
	d.check(os.Mkdir(filepath.Join(d.dir, journalFile), 0o700))
	d.check(d.write(third))
	d.expect("a journal that cannot be written", third, third)
}

func TestCacheFileHasTrustAndTheLastState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(t, 10)
		p := &publisher{cfg: Config{StateDir: d.dir, Log: slog.New(slog.DiscardHandler)}, save: make(chan xds.State, 1)}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = p.persist(ctx) }()
		state, version := d.state, 0
		change := func(typeURL string) {
			version++
			state = withResource(state, typeURL, 0, version)
			p.save <- state
			time.Sleep(2 * writeRest)
		}
		change(xds.EndpointType)
		first := state
		change(xds.EndpointType)
		d.expect("a journal", state, first)
		change(xds.SecretType)
		d.expect("new trust anchors", state, state)
		change(xds.EndpointType)
		stop()
		synctest.Wait()
		d.expect("after a shutdown", state, state)
	})
}

// Every release has written and read these bytes.
func TestCacheFileKeepsItsReleasedFormat(t *testing.T) {
	const body = "\x12\x0e\x0a\x01v\x12\x06\x0a\x01t\x12\x01b\x1a\x01n"
	sum, d := sha256.Sum256([]byte(body)), newDisk(t, 0)
	released := "isthmus-xds/1\n" + string(sum[:]) + body
	d.set("xds.cache", []byte(released))
	want := xds.State{}.Apply("t", []xds.Resource{{Name: "n", Version: "v", Body: &anypb.Any{TypeUrl: "t", Value: []byte("b")}}}, nil)
	d.expect("a released file", want, want)
	if d.check(WriteCache(d.dir, want)); string(d.file("xds.cache")) != released {
		t.Errorf("wrote %q, want %q", d.file("xds.cache"), released)
	}
}
