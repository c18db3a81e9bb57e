package loadgen

import (
	"net/http"
	"time"
)

// The capacity of the limited application.
const (
	limitedWorkers = 4
	limitedCost    = 50 * time.Millisecond
	// LimitedRate is the number of requests per second that it can serve.
	LimitedRate = int(limitedWorkers * time.Second / limitedCost)
)

// ServeLimited runs the application's HTTP port with a fixed capacity. Further requests queue without a limit.
func ServeLimited(name string) error {
	workers, serve := make(chan struct{}, limitedWorkers), handler(name)
	return http.ListenAndServe(address("", HTTPPort), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		workers <- struct{}{}
		time.Sleep(limitedCost)
		<-workers
		serve.ServeHTTP(w, r)
	}))
}
