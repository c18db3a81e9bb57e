package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// post sends one POST, which nothing may repeat once the application has it, and returns the response body.
func post(url string) (string, error) {
	response, err := http.Post(url, "text/plain", strings.NewReader("order"))
	if err != nil {
		return "", err
	}
	body, err := io.ReadAll(response.Body)
	if err = errors.Join(err, response.Body.Close()); err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, body)
	}
	return string(body), err
}

// playPoster keeps four POSTs to a URL in flight until SIGINT. It prints each failure and exits with an error if there was one.
func playPoster(url string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	var sent, failed atomic.Int64
	var senders sync.WaitGroup
	for range 4 {
		senders.Go(func() {
			for ctx.Err() == nil && failed.Load() < 20 {
				if _, err := post(url); err != nil {
					failed.Add(1)
					fmt.Println(time.Now().Format(time.StampMilli), err)
				}
				if sent.Add(1) == 8 {
					fmt.Println("posting")
				}
			}
		})
	}
	senders.Wait()
	if n := failed.Load(); n > 0 {
		return fmt.Errorf("%d of %d POSTs failed", n, sent.Load())
	}
	return nil
}

// rollingRestartFailsNothing restarts each kind of component on the path from east to north's reviews. West also exports it.
func rollingRestartFailsNothing(t *testing.T, d *demo) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	northAnswers(t, d)
	poster := d.workload(t, "east", "poster", "--name", "poster", "-n", "shop", "--", self, "http://reviews"+domain+":8080/?delay=200ms")
	poster.says(t, "posting")
	for _, target := range []string{"north/gateway", "north/reviews-v1-1/sidecar", "north/controlplane", "east/controlplane"} {
		d.fault(t, "restart", target)
		northAnswers(t, d)
	}
	if code := poster.end(t, syscall.SIGINT); code != 0 {
		t.Errorf("the client exited with %d:\n%s", code, poster.output())
	}
	d.noDrainTimedOut(t, "north")
}

// noDrainTimedOut checks that no proxy of a cluster had to close traffic at the end of its drain duration.
func (d *demo) noDrainTimedOut(t *testing.T, cluster string) {
	t.Helper()
	for _, c := range d.cluster(t, cluster).Components {
		if log, _ := os.ReadFile(c.Log); strings.Contains(string(log), "the drain duration is over") {
			t.Errorf("%s/%s did not finish its drain:\n%s", cluster, c.Name, tail(string(log), 10))
		}
	}
}

// playSlowServer holds each POST until SIGWINCH. On SIGTERM it sends a last request to a URL and exits without waiting for its own.
func playSlowServer(address, url string) error {
	release, terminate := make(chan os.Signal, 1), make(chan os.Signal, 1)
	signal.Notify(release, syscall.SIGWINCH)
	signal.Notify(terminate, syscall.SIGTERM)
	failed := make(chan error, 1)
	go func() {
		failed <- http.ListenAndServe(address, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				fmt.Println("holding a request")
				<-release
			}
			fmt.Fprint(w, "slow")
		}))
	}()
	if _, err := postUntilServed(url); err != nil { // it also leaves an idle connection
		return err
	}
	select {
	case err := <-failed:
		return err
	case <-terminate:
	}
	body, err := post(url)
	fmt.Println("last request:", body)
	return err
}

// postUntilServed repeats a POST while its service is not known or not ready yet.
func postUntilServed(url string) (body string, err error) {
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if body, err = post(url); err == nil {
			break
		}
	}
	return body, err
}

// playIdleClient prints the response to one POST, and keeps the connection open until SIGTERM.
func playIdleClient(url string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	body, err := postUntilServed(url)
	fmt.Println("response:", body, err)
	<-ctx.Done()
	return nil
}

// shutdownWaitsForRequests stops a workload that has a request in flight and idle connections in both directions.
func shutdownWaitsForRequests(t *testing.T, d *demo) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	serve := func(role, name string, args ...string) *stranger {
		// A drain that waited for the idle connections would outlast stranger.end.
		flags := []string{"--name", name + "-1", "-n", "drain", "--service", name, "--port", "http:8080", "--drain", "10m", "--", self, ":8080"}
		return d.workload(t, "east", role, append(flags, args...)...)
	}
	serve("mirror", "audit", "audit")
	server := serve("slow-server", "slow", "http://audit.drain.svc.cluster.local:8080/")
	client := d.workload(t, "east", "idle-client", "--name", "client", "-n", "drain", "--", self, "http://slow.drain.svc.cluster.local:8080/")
	server.says(t, "holding a request")

	if err := server.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	eventually(t, deadline, func() string {
		if got := d.call(t, "east", "slow.drain.svc.cluster.local:8080", "--count", "1"); got.ByCode["503"] != 1 {
			return "the instance is not withdrawn: " + got.String()
		}
		return ""
	})
	if code := server.end(t, syscall.SIGWINCH); code != 0 || !strings.Contains(server.output(), "last request: audit") {
		t.Errorf("the server exited with %d, want 0 and a response to its last request:\n%s", code, server.output())
	}
	client.says(t, "response: slow <nil>")
}
