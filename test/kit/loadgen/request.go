package loadgen

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

// slowDelay is how long the server works on a slow POST. At 200 requests/s, five are in flight at any time.
const slowDelay = 500 * time.Millisecond

// Request is the record of one HTTP request.
type Request struct {
	// N is the position in the schedule, from 0.
	N      int
	Method string
	// Due is when the schedule wanted it sent.
	Due time.Time
	// Delay is how long the server was asked to work on it.
	Delay time.Duration `json:",omitempty"`
	// Latency is the time from Due to the end of the response or to the failure, less Delay.
	Latency time.Duration
	// Server is the name of the application that responded. It is empty if the request failed.
	Server string `json:",omitempty"`
	// Attempts is how often the mesh sent it, as the server saw in x-envoy-attempt-count. It is 0 if the request failed.
	Attempts int    `json:",omitempty"`
	Err      string `json:",omitempty"`
}

// scheduled returns the nth request. Of every 20, 15 are GETs, 4 are POSTs and 1 is a slow POST.
// The POSTs fall on even and odd positions, so that round robin does not spare one of two servers.
func scheduled(start time.Time, rate, n int) Request {
	r := Request{N: n, Method: http.MethodGet, Due: start.Add(time.Duration(n) * time.Second / time.Duration(rate))}
	switch n % 20 {
	case 2, 7, 12, 17:
		r.Method = http.MethodPost
	case n / 20 % 2:
		r.Method, r.Delay = http.MethodPost, slowDelay
	}
	return r
}

// SendRequests follows the schedule until ctx ends and returns when every request has been reported.
func SendRequests(ctx context.Context, client *http.Client, url string, rate int, report func(Request)) {
	var inFlight sync.WaitGroup
	defer inFlight.Wait()
	for start, n := time.Now(), 0; ; n++ {
		r := scheduled(start, rate, n)
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(r.Due)):
		}
		inFlight.Go(func() { report(Send(client, url, r)) })
	}
}

// Send sends r to the application at url, which has no path, and returns r with the outcome filled in.
func Send(client *http.Client, url string, r Request) Request {
	text, err := roundTrip(client, url, r)
	r.Latency = max(0, time.Since(r.Due)-r.Delay)
	if err == nil {
		if _, err = fmt.Sscan(text, &r.Server, &r.Attempts); err != nil {
			r.Server, err = "", fmt.Errorf("decode the response %q: %w", text, err)
		}
	}
	if err != nil {
		r.Err = err.Error()
	}
	return r
}

func roundTrip(client *http.Client, url string, r Request) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), r.Delay+patience)
	defer cancel()
	var body io.Reader
	if r.Method == http.MethodPost {
		body = strings.NewReader(padding)
	}
	req, err := http.NewRequestWithContext(ctx, r.Method, url+"/work?delay="+r.Delay.String(), body)
	if err != nil {
		return "", err
	}
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return "", fmt.Errorf("read the response: %w", err)
	}
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", resp.Status, text)
	}
	return string(text), nil
}
