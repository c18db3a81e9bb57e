package fedbench

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
)

// Result is one run of the simulation. Bytes are TCP payload that a member receives, TLS included. Seconds are fake time.
type Result struct {
	Members int `json:"members"`
	// Sampled is the number of members that hold every catalogue. The figures in bytes are theirs.
	Sampled int `json:"sampled"`
	// IdleBytesPerSecond is that of member Busiest.
	IdleBytesPerSecond float64 `json:"idleBytesPerSecond"`
	// JoinBytes is the mean per member, less the idle traffic.
	JoinBytes float64 `json:"joinBytes"`
	// ChangeBytes is the mean per importer for one endpoint change, on its connection to the hub, less the idle traffic.
	ChangeBytes float64 `json:"changeBytes"`
	// LargeChangeBytes is ChangeBytes for a catalogue of 10,000 services, in a federation of at most 10 members.
	LargeChangeBytes float64 `json:"largeChangeBytes"`
	// DocumentHeapBytes is the heap of one member after 1,000 documents of this size.
	DocumentHeapBytes float64 `json:"documentHeapBytes"`
	// ChangeSeconds and EvictionSeconds are the 99th percentile until an importer, or a member, has the change.
	ChangeSeconds   float64 `json:"changeSeconds"`
	EvictionSeconds float64 `json:"evictionSeconds"`
	RotationSeconds float64 `json:"rotationSeconds"`
	// SpokeEvictionSeconds is the time until the last spoke of two hubs has an eviction by the second, which has replaced the first.
	SpokeEvictionSeconds float64 `json:"spokeEvictionSeconds,omitempty"`
	Total                Total   `json:"total"`
}

// Total is the bytes that all members receive together. Real control planes are compared by it, because a gateway cannot
// tell who has dialled it.
type Total struct {
	IdlePerSecond float64 `json:"idlePerSecond"`
	// Change and Join exclude the idle traffic. Join includes what the new member receives until the end of the Window.
	Change float64 `json:"change"`
	Join   float64 `json:"join"`
}

// Load reads the results in a file. A missing file has none.
func Load(path string) ([]Result, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var results []Result
	if err == nil {
		err = json.Unmarshal(text, &results)
	}
	if err != nil {
		return nil, fmt.Errorf("read results %s: %w", path, err)
	}
	return results, nil
}

// Store adds r to a file, in place of an earlier result of the same size. It returns all results, by size.
func Store(path string, r Result) ([]Result, error) {
	results, err := Load(path)
	if err != nil {
		return nil, err
	}
	results = slices.DeleteFunc(results, func(old Result) bool { return old.Members == r.Members })
	results = append(results, r)
	slices.SortFunc(results, func(a, b Result) int { return a.Members - b.Members })
	text, err := json.MarshalIndent(results, "", "  ")
	if err != nil {
		return nil, err
	}
	return results, os.WriteFile(path, append(text, '\n'), 0o644)
}
