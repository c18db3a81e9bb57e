package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// result is what load prints.
type result struct {
	Sent     int            `json:"sent"`
	Failed   int            `json:"failed"`
	Slow     int            `json:"slow"` // took longer than a second
	LongestS float64        `json:"longestSeconds"`
	P50Ms    float64        `json:"p50Ms"`
	P90Ms    float64        `json:"p90Ms"`
	P99Ms    float64        `json:"p99Ms"`
	Why      map[string]int `json:"why,omitempty"` // of those that failed
	// FailedAt are the seconds after the start in which any failed that began then.
	FailedAt []int          `json:"failedAt,omitempty"`
	Clusters map[string]int `json:"clusters"` // who has answered
}

// load sends requests at a steady rate, whether or not earlier ones are answered: echo load [--rps N] [--for D] [--while-input] URL.
// Times count from when each was due. Each failed request is logged on standard error.
func load(args []string) error {
	flags := flag.NewFlagSet("load", flag.ContinueOnError)
	rps := flags.Int("rps", 200, "requests a second")
	lasting := flags.Duration("for", 10*time.Second, "how long")
	method := flags.String("method", http.MethodGet, "HTTP method")
	body := flags.Int("body", 0, "size of the request body, in bytes")
	input := flags.Bool("while-input", false, "end sooner, when standard input does")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() != 1 || *rps <= 0 || *lasting <= 0 || *body < 0 {
		return errors.New("want: echo load [--rps N] [--for D] URL")
	}
	// Slow responses add connections. If those stayed open, the soak test would report them as a leak in the sidecar.
	transport := &http.Transport{MaxIdleConnsPerHost: *rps, IdleConnTimeout: 30 * time.Second}
	client := http.Client{Timeout: 10 * time.Second, Transport: transport}
	call, err := caller(&client, *method, flags.Arg(0), *body)
	if err != nil {
		return err
	}
	out, took := result{Why: map[string]int{}, Clusters: map[string]int{}}, []float64{}
	var mu sync.Mutex
	var sent sync.WaitGroup
	var over atomic.Bool
	if *input {
		go func() {
			io.Copy(io.Discard, os.Stdin) // an error is an end as well
			over.Store(true)
		}()
	}
	began := time.Now()
	for start := began; out.Sent == 0 || start.Sub(began) < *lasting && !over.Load(); start = start.Add(time.Second / time.Duration(*rps)) {
		time.Sleep(time.Until(start))
		if out.Sent++; *input && out.Sent == *rps {
			fmt.Fprintln(os.Stderr, "load is running")
		}
		sent.Go(func() {
			by, err := call()
			seconds := time.Since(start).Seconds()
			mu.Lock()
			defer mu.Unlock()
			took = append(took, seconds)
			if err != nil {
				fmt.Fprintf(os.Stderr, "failed: %s %s at %s after %.3f s: %v\n", *method, flags.Arg(0), start.UTC().Format("15:04:05.000"), seconds, err)
				out.Failed++
				out.Why[err.Error()]++
				if at := int(start.Sub(began).Seconds()); !slices.Contains(out.FailedAt, at) {
					out.FailedAt = append(out.FailedAt, at)
				}
			} else {
				out.Clusters[by]++
			}
			if seconds > 1 {
				out.Slow++
			}
		})
	}
	sent.Wait()
	slices.Sort(took)
	out.LongestS, out.P50Ms, out.P99Ms = took[len(took)-1], 1000*took[len(took)/2], 1000*took[len(took)*99/100]
	out.P90Ms = 1000 * took[len(took)*90/100]
	return json.NewEncoder(os.Stdout).Encode(out)
}

func ask(client *http.Client, method, url string, body int) (by string, err error) {
	request, err := http.NewRequest(method, url, bytes.NewReader(make([]byte, body)))
	if err != nil {
		return "", err
	}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	var a struct { // what the shop's responses have too
		Cluster  string
		Received int64
	}
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("status %d: %.200s", response.StatusCode, text)
	}
	if err == nil {
		err = json.Unmarshal(text, &a)
	}
	if err == nil && a.Received != int64(body) {
		err = fmt.Errorf("the server received %d of %d bytes", a.Received, body)
	}
	return a.Cluster, err
}
