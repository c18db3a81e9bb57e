package hostload

import (
	"bufio"
	"bytes"
	"compress/flate"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/types/known/anypb"
)

// This file is the format of a sidecar's reserve: the compressed resources of the hosts that it could load. The agent reads
// them only when the control plane does not respond. See docs/design/xds.md#the-reserve.
//
// Rejected alternatives:
//   - Preloading every host. A host takes far more memory in Envoy.
//   - One file with all hosts. Each changed rule would send all hosts to every sidecar.
//   - Translating in the agent. Agents of different releases would give a rule different meanings.
//   - A reserve in the form of 0.8.0. The agent would have to keep the second step of that release (see package feature), and the
//     translator a second form.

// prefix starts the names of the resources of a reserve in any format.
const prefix = "/reserve"

// ReserveKey is the feature by which an agent requests a reserve in this format. The names of that reserve's resources start with it.
// An agent and a control plane with different formats go without a reserve.
const ReserveKey = prefix + "2"

// MaxReserveHosts is the number of Services, hosts of ServiceEntries and imports above which sidecars get no reserve.
const MaxReserveHosts = 5000

// IsReserveKey reports whether a resource of the type OnDemand belongs to a reserve, in any format.
func IsReserveKey(name string) bool { return strings.HasPrefix(name, prefix) }

// ReserveReadable reports whether it belongs to a reserve in this format.
func ReserveReadable(name string) bool { return strings.HasPrefix(name, ReserveKey+"/") }

// ReserveHost is everything that a sidecar gets when it loads one host.
type ReserveHost struct {
	// Keys are its name, and then its addresses. The first format has the field "keys". Its readers search a stored reserve of any
	// name, and must find no host in this one, because they would add filters to its listeners again.
	Keys []string `json:"names"`
	// Resources have no versions, because hashes do not compress.
	Resources []ReserveResource `json:"-"`
	// Count is the number of Resources. Pack sets it.
	Count int `json:"count"`
}

// ReserveResource is an xDS resource.
type ReserveResource struct {
	Name string
	Body *anypb.Any
}

// compressors are reused, because each takes about 1 MB.
var compressors = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.DefaultCompression) // the level is valid
	return w
}}

// PackReserve compresses hosts: one line of JSON that lists them, and for each resource a line with its name and its delimited body.
func PackReserve(hosts []ReserveHost) []byte {
	for i := range hosts {
		hosts[i].Count = len(hosts[i].Resources)
	}
	var out bytes.Buffer // writes to it cannot fail
	w := compressors.Get().(*flate.Writer)
	defer compressors.Put(w)
	w.Reset(&out)
	_ = json.NewEncoder(w).Encode(hosts)
	for _, h := range hosts {
		for _, r := range h.Resources {
			_, _ = fmt.Fprintln(w, r.Name)
			_, _ = protodelim.MarshalTo(w, r.Body)
		}
	}
	_ = w.Close()
	return bytes.Clone(out.Bytes())
}

// FindInReserve returns the hosts that have one of some keys. If several packs have a host, only the first counts.
func FindInReserve(packs [][]byte, keys map[string]bool) (found []ReserveHost, err error) {
	seen := map[string]bool{}
	for _, pack := range packs {
		in := bufio.NewReader(flate.NewReader(bytes.NewReader(pack)))
		var hosts []ReserveHost
		line, _ := in.ReadBytes('\n') // a partial line is no JSON
		if err := json.Unmarshal(line, &hosts); err != nil {
			return nil, fmt.Errorf("read the list of hosts: %w", err)
		}
		skip := 0
		for _, h := range hosts {
			if slices.ContainsFunc(h.Keys, func(key string) bool { return keys[key] }) && !seen[h.Keys[0]] {
				h.Resources, err = read(in, skip, h.Count)
				if err != nil {
					return nil, fmt.Errorf("read %s: %w", h.Keys[0], err)
				}
				found, skip = append(found, h), 0
			} else {
				skip += h.Count
			}
			for _, key := range h.Keys {
				seen[key] = true
			}
		}
	}
	return found, nil
}

// read skips some resources, and returns the next n.
func read(in *bufio.Reader, skip, n int) (out []ReserveResource, err error) {
	for i := range skip + n {
		name, _ := in.ReadString('\n') // the next read fails too
		body := &anypb.Any{}
		if err := protodelim.UnmarshalFrom(in, body); err != nil {
			return nil, err
		}
		if i >= skip {
			out = append(out, ReserveResource{strings.TrimSuffix(name, "\n"), body})
		}
	}
	return out, nil
}
