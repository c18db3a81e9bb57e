package xdsproxy

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"os"
	"path/filepath"
	"slices"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/xds"
)

// journalFile has the changes since cacheFile was written. Each record leads to a good configuration, and consists of a varint
// length, a DeltaDiscoveryResponse and a checksum. A resource without a version is removed.
//
// A record's checksum includes the previous one, starting with that of cacheFile. So a reader stops at a torn record, and ignores
// the journal of another cache file.
const journalFile = "xds.journal"

type checksum [sha256.Size]byte

func (c checksum) next(record []byte) checksum { return sha256.Sum256(append(c[:], record...)) }

// cacheWriter keeps the cache in a directory current. It is not safe for concurrent use.
type cacheWriter struct {
	dir    string
	state  xds.State // of the last write
	behind bool      // cacheFile alone has another state
	sum    checksum  // the last on disk
	// room is how many bytes the journal may still grow before it exceeds cacheFile. It is 0 at the start and after a failure.
	room int
}

// write stores a state. Trust anchors and bundles always go to cacheFile, so that no rollback restores trust in an evicted cluster.
func (w *cacheWriter) write(state xds.State) error {
	before := w.state
	w.state = state
	_, err := os.Stat(filepath.Join(w.dir, cacheFile))
	if err == nil && w.room > 0 && sameTrust(before, state) && w.appendChanges(before) {
		return nil
	}
	w.behind = true
	return w.compact()
}

// sameTrust reports whether two states have the same bundles and secrets, except for new or renewed certificates.
func sameTrust(before, after xds.State) bool {
	changed, removed := xds.Diff(before, after, xds.SecretType)
	verifies := func(name string) bool {
		r, _ := after.Get(xds.SecretType, name)
		secret := &tlsv3.Secret{}
		return r.Body.UnmarshalTo(secret) != nil || secret.GetTlsCertificate() == nil
	}
	return len(removed) == 0 && !slices.ContainsFunc(changed, verifies) && before.Version(xds.BundleType) == after.Version(xds.BundleType)
}

// appendChanges reports whether the journal leads to w.state now.
func (w *cacheWriter) appendChanges(before xds.State) bool {
	changes := &discoveryv3.DeltaDiscoveryResponse{}
	for _, typeURL := range xds.Union(before, w.state).Types() {
		changed, removed := xds.Diff(before, w.state, typeURL)
		for _, name := range slices.Sorted(slices.Values(append(changed, removed...))) {
			r, _ := w.state.Get(typeURL, name)
			body := cmp.Or(r.Body, &anypb.Any{TypeUrl: typeURL})
			changes.Resources = append(changes.Resources, &discoveryv3.Resource{Name: name, Version: r.Version, Resource: body})
		}
	}
	if len(changes.Resources) == 0 {
		return true
	}
	body, err := proto.Marshal(changes)
	if err != nil || len(body) > w.room {
		return false
	}
	w.sum, w.behind = w.sum.next(body), true
	record := append(protowire.AppendBytes(nil, body), w.sum[:]...)
	w.room -= len(record)
	return writeSynced(filepath.Join(w.dir, journalFile), os.O_APPEND, record) == nil
}

// compact brings cacheFile up to date, and removes the journal.
func (w *cacheWriter) compact() error {
	if !w.behind {
		return nil
	}
	w.room = 0
	data, err := encodeCache(w.state)
	if err == nil {
		err = replaceCache(w.dir, data)
	}
	if err == nil {
		err = os.RemoveAll(filepath.Join(w.dir, journalFile))
	}
	if err == nil {
		w.behind, w.sum, w.room = false, checksumOf(data), len(data)
	}
	return err
}

// replayJournal applies the intact records to the state of the cache file that has a checksum.
func replayJournal(dir string, state xds.State, sum checksum) xds.State {
	path := filepath.Join(dir, journalFile)
	if info, err := os.Stat(path); err != nil || info.Size() > maxCache {
		return state
	}
	data, _ := os.ReadFile(path) // what cannot be read counts as torn
	for {
		body, n := protowire.ConsumeBytes(data)
		sum = sum.next(body)
		var changes discoveryv3.DeltaDiscoveryResponse
		if n < 0 || !bytes.HasPrefix(data[n:], sum[:]) || proto.Unmarshal(body, &changes) != nil {
			return state
		}
		data = data[n+len(sum):]
		for _, r := range changes.Resources {
			if typeURL := r.GetResource().GetTypeUrl(); r.Version == "" {
				state = state.Apply(typeURL, nil, []string{r.Name})
			} else {
				state = state.Apply(typeURL, []xds.Resource{{Name: r.Name, Version: r.Version, Body: r.Resource}}, nil)
			}
		}
	}
}
