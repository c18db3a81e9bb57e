package e2e

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// cachedResources returns the types, bodies and names of the resources that an agent has stored in its state directory.
// proxy/xdsproxy documents the two files.
func cachedResources(dir string) (text []byte, err error) {
	all, err := readCache(dir)
	for _, r := range all {
		text = fmt.Appendf(text, "%s\n%s\n%s\n", r.Resource.GetTypeUrl(), r.Resource.GetValue(), r.Name)
	}
	return text, err
}

func readCache(dir string) (current []*discoveryv3.Resource, err error) {
	file, err := os.ReadFile(filepath.Join(dir, "xds.cache"))
	if err != nil {
		return nil, err
	}
	_, file, _ = bytes.Cut(file, []byte("\n"))
	sum, records := [sha256.Size]byte(file), file[sha256.Size:]
	journal, _ := os.ReadFile(filepath.Join(dir, "xds.journal")) // there may be none
	for {
		record, n := protowire.ConsumeBytes(journal)
		sum = sha256.Sum256(append(sum[:], record...))
		if n < 0 || !bytes.HasPrefix(journal[n:], sum[:]) {
			break
		}
		records, journal = append(records, record...), journal[n+len(sum):]
	}
	var all discoveryv3.DeltaDiscoveryResponse
	err = proto.Unmarshal(records, &all)
	seen := map[string]bool{}
	for _, r := range slices.Backward(all.Resources) {
		key := r.Resource.GetTypeUrl() + " " + r.Name
		if !seen[key] && r.Version != "" {
			current = append(current, r)
		}
		seen[key] = true
	}
	return current, err
}
