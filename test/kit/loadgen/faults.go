package loadgen

import (
	"context"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"syscall"
)

// The signals that select what the application of ServeWithFaults does with new HTTP requests.
const (
	SignalDrop    = syscall.SIGUSR1 // close the connection without a response
	SignalHang    = syscall.SIGUSR2 // never respond
	SignalRecover = syscall.SIGHUP  // respond again
)

// ServeWithFaults is Serve on every address, for an application that has a process to itself.
func ServeWithFaults(ctx context.Context, name string) error {
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, SignalDrop, SignalHang, SignalRecover)
	defer signal.Stop(signals)
	var mu sync.Mutex // guards last, and the reading of signals
	var last os.Signal
	latest := func() os.Signal {
		mu.Lock()
		defer mu.Unlock()
		for len(signals) > 0 {
			last = <-signals
		}
		return last
	}
	healthy := handler(name)
	return serve(ctx, "", name, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch latest() {
		case SignalDrop:
			panic(http.ErrAbortHandler)
		case SignalHang:
			<-r.Context().Done()
		default:
			healthy.ServeHTTP(w, r)
		}
	}))
}
