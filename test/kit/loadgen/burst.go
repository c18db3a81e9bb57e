package loadgen

import (
	"net/http"
	"sync"
	"time"
)

// HTTP is the protocol of a burst in which each connection carries one GET.
const HTTP Protocol = "HTTP"

// Burst is a number of new connections that are all due at once. They stay open until the load ends.
type Burst struct {
	Protocol Protocol
	Count    int
}

// open returns when each connection has its first response, or has failed.
func (b Burst) open(host string, report func(Request)) (closeAll func()) {
	var opening sync.WaitGroup
	due, closers := time.Now(), make([]func(), b.Count)
	for n := range b.Count {
		opening.Go(func() {
			r := Request{N: n, Method: http.MethodGet, Due: due}
			if b.Protocol == HTTP {
				client := &http.Client{Transport: &http.Transport{DialContext: dial}}
				closers[n] = client.CloseIdleConnections
				report(Send(client, "http://"+address(host, HTTPPort), r))
				return
			}
			c, server, err := greet(b.Protocol, host)
			closers[n], r.Server, r.Latency = c.close, server, time.Since(due)
			if err != nil {
				r.Err = err.Error()
			}
			report(r)
		})
	}
	opening.Wait()
	return func() {
		for _, hangUp := range closers {
			if hangUp != nil {
				hangUp()
			}
		}
	}
}
