// Package profile writes Go runtime profiles for go tool pprof.
//
// It replaces net/http/pprof, which registers itself on the default mux and also serves the command line and the
// arguments of goroutines. The profiles here contain only function names and counts.
package profile

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// CPU is the name of the CPU profile.
	CPU = "cpu"
	// TextSuffix after a profile's name selects its text form.
	TextSuffix = ".txt"
	// MaxSeconds limits a CPU profile.
	MaxSeconds = 60
	// MaxProxySeconds limits a CPU profile that passes through the control plane, which gives an agent 10 s to respond.
	MaxProxySeconds = 5
)

// Names returns the names of the profiles.
func Names() []string { return []string{CPU, "heap", "allocs", "goroutine", "threadcreate"} }

// Validate checks a profile's name, and that a CPU profile lasts from 1 to limit seconds.
func Validate(name string, seconds, limit uint32) error {
	base, text := strings.CutSuffix(name, TextSuffix)
	switch {
	case !slices.Contains(Names(), base):
		return fmt.Errorf("unknown profile %.40q: expected one of %s", base, strings.Join(Names(), ", "))
	case base == CPU && text:
		return fmt.Errorf("the %s profile has no text form", CPU)
	case base == CPU && (seconds == 0 || seconds > limit):
		return fmt.Errorf("a CPU profile of this process must last from 1 to %d seconds, not %d", limit, seconds)
	}
	return nil
}

// Write writes a profile of this process. Only a CPU profile uses seconds.
func Write(ctx context.Context, w io.Writer, name string, seconds uint32) error {
	if err := Validate(name, seconds, MaxSeconds); err != nil {
		return err
	}
	if name == CPU {
		return writeCPU(ctx, w, time.Duration(seconds)*time.Second)
	}
	base, text := strings.CutSuffix(name, TextSuffix)
	if base == "heap" {
		runtime.GC() // the profile describes the heap as of the last collection
	}
	debug := 0
	if text {
		debug = 1
	}
	return pprof.Lookup(base).WriteTo(w, debug)
}

func writeCPU(ctx context.Context, w io.Writer, duration time.Duration) error {
	var samples bytes.Buffer // the runtime's writer drops errors
	if err := pprof.StartCPUProfile(&samples); err != nil {
		return fmt.Errorf("start the CPU profile: %w", err)
	}
	select {
	case <-time.After(duration):
	case <-ctx.Done():
	}
	pprof.StopCPUProfile()
	if err := ctx.Err(); err != nil {
		return err
	}
	_, err := samples.WriteTo(w)
	return err
}

// Register serves the profiles at /debug/pprof/NAME, with the parameters seconds and debug of net/http/pprof.
// The mux must be reachable by administrators only.
func Register(mux *http.ServeMux) {
	mux.HandleFunc("GET /debug/pprof/{name}", func(w http.ResponseWriter, r *http.Request) {
		name, seconds := r.PathValue("name"), uint64(MaxProxySeconds)
		if name == "profile" {
			name = CPU
		}
		if debug := r.FormValue("debug"); debug != "" && debug != "0" {
			name += TextSuffix
		}
		var err error
		if value := r.FormValue("seconds"); value != "" {
			seconds, err = strconv.ParseUint(value, 10, 32)
		}
		var body bytes.Buffer
		if err == nil {
			err = Write(r.Context(), &body, name, uint32(seconds))
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		_, _ = body.WriteTo(w) // the client may have left
	})
}
