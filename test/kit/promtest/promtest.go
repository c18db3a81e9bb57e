// Package promtest runs a real Prometheus for tests, and compares what is answered here with what it answers.
package promtest

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/testport"
)

// Tool is the path of prometheus or promtool.
func Tool(t testing.TB, name string) string {
	t.Helper()
	dir, err := os.Getwd()
	for ; err == nil; dir = filepath.Dir(dir) {
		if _, missing := os.Stat(filepath.Join(dir, "go.mod")); missing == nil {
			break
		}
	}
	path := filepath.Join(dir, ".tools", name)
	if _, err = os.Stat(path); err != nil {
		t.Fatalf("%s is missing (%v): run make prometheus", name, err)
	}
	return path
}

// Start runs one by the prometheus.yml in a folder until the test ends, and returns its address once it is ready.
func Start(t testing.TB, folder string) (address string) {
	t.Helper()
	address = testport.Reserve(t).String()
	ctx, cancel := context.WithCancel(context.Background())
	command := exec.CommandContext(ctx, Tool(t, "prometheus"), "--config.file=prometheus.yml", "--storage.tsdb.path="+t.TempDir(), "--web.listen-address="+address, "--log.level=error")
	command.Dir, command.Stderr = folder, os.Stderr
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cancel(); _ = command.Wait() })
	address = "http://" + address
	for deadline := time.Now().Add(2 * time.Minute); !ready(address); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("Prometheus at %s is not ready", address)
		}
	}
	return address
}

func ready(address string) bool {
	response, err := http.Get(address + "/-/ready")
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// Vector evaluates an expression at a time, and gives the values by their labels.
func Vector(t testing.TB, address, expression string, at time.Time) map[string]float64 {
	t.Helper()
	response, err := http.PostForm(address+"/api/v1/query", url.Values{"query": {expression}, "time": {strconv.FormatInt(at.Unix(), 10)}})
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var answer struct {
		Error string
		Data  struct {
			Result []struct {
				Metric map[string]string
				Value  [2]any
			}
		}
	}
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil || answer.Error != "" {
		t.Fatalf("%s: %s: %v %s", address, expression, err, answer.Error)
	}
	out := map[string]float64{}
	for _, r := range answer.Data.Result {
		value, err := strconv.ParseFloat(fmt.Sprint(r.Value[1]), 64)
		if err != nil {
			t.Fatal(err)
		}
		out[fmt.Sprint(r.Metric)] = value
	}
	return out
}

// AwaitScrape waits until the Prometheus at theirs has the same result as the server that it scrapes. A test with a fake clock
// calls it before each step, because a scrape can time out and would leave a gap.
func AwaitScrape(t testing.TB, ours, theirs, expression string, at time.Time) {
	t.Helper()
	want := Vector(t, ours, expression, at)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		got := Vector(t, theirs, expression, at)
		if maps.Equal(got, want) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: Prometheus has %v, want %v", expression, got, want)
		}
	}
}

// Same fails the test if two answers differ by more than 2 %, or if there is nothing in them.
func Same(t testing.TB, expression string, here, there map[string]float64) {
	t.Helper()
	same := len(here) > 0 && len(here) == len(there)
	for labels, value := range here {
		other, found := there[labels]
		same = same && found && (math.Abs(value-other) <= 0.02*math.Abs(other) || math.IsNaN(value) && math.IsNaN(other))
	}
	if !same {
		t.Errorf("%s\nhere       %v\nPrometheus %v", expression, here, there)
	}
}
