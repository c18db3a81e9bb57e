package bench

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// firstUseEnv makes the test binary the client of BenchmarkFirstUse. The value has the addresses of its Services, by number.
const firstUseEnv = "ISTHMUS_BENCH_FIRST_USE"

const (
	firstUseRounds = 100
	// Each round uses three Services of its own, and firstUseBurst more are requested at once.
	firstUseBurst    = 200
	firstUseServices = 3*firstUseRounds + firstUseBurst
)

func spareHost(i int) string { return fmt.Sprintf("spare%d.shop.svc.cluster.local.", i) }

// firstUses is what the client measures.
type firstUses struct {
	Ms           map[string][]float64
	Failed       int64
	BurstSeconds float64
}

// useFirst sends each request on a new connection, with a DNS query unless it has an address.
func useFirst(addresses []string) {
	out, client := firstUses{Ms: map[string][]float64{}}, http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	var failed atomic.Int64
	get := func(host string) float64 {
		start := time.Now()
		response, err := client.Get("http://" + host + ":8080/")
		if err == nil {
			_, err = io.Copy(io.Discard, response.Body)
			_ = response.Body.Close()
		}
		if err != nil || response.StatusCode != http.StatusOK {
			failed.Add(1)
		}
		return float64(time.Since(start).Microseconds()) / 1000
	}
	for round := range firstUseRounds {
		loaded, byName, byAddress := 3*round, 3*round+1, 3*round+2
		if _, err := net.LookupHost(spareHost(loaded)); err != nil {
			failed.Add(1)
		}
		for _, c := range [][2]string{{"loaded", spareHost(loaded)}, {"warm", spareHost(loaded)}, {"by-name", spareHost(byName)}, {"by-address", addresses[byAddress]}} {
			time.Sleep(pause)
			out.Ms[c[0]] = append(out.Ms[c[0]], get(c[1]))
		}
	}
	var burst sync.WaitGroup
	start := time.Now()
	for i := range firstUseBurst {
		burst.Go(func() { get(spareHost(3*firstUseRounds + i)) })
	}
	burst.Wait()
	out.BurstSeconds, out.Failed = time.Since(start).Seconds(), failed.Load()
	_ = json.NewEncoder(os.Stdout).Encode(out) // the benchmark reports missing output
}

// BenchmarkFirstUse compares, in the demo, the first request to a host that the sidecar has not loaded with the first request to a
// host that it has ("loaded") and with a later one ("warm").
func BenchmarkFirstUse(b *testing.B) {
	d, _ := up(b, "--clusters", "2")
	var yaml strings.Builder
	for i := range firstUseServices {
		fmt.Fprintf(&yaml, "---\n{apiVersion: v1, kind: Service, metadata: {name: spare%d, namespace: shop}, spec: {selector: {app: ratings}, ports: [{name: http, port: 8080}]}}\n", i)
	}
	isthmus(b, yaml.String(), "--dir", d.dir, "--cluster", "west", "apply", "-f", "-")
	addresses := make([]string, firstUseServices)
	eventually(b, func() string {
		var list struct{ Items []struct{ Name, VIP string } }
		out, _ := isthmus(b, "", "--dir", d.dir, "--cluster", "west", "service", "list", "-n", "shop", "-o", "json")
		decode(b, out, &list)
		found := 0
		for _, s := range list.Items {
			var i int
			if _, err := fmt.Sscanf(s.Name, "spare%d", &i); err == nil && s.VIP != "" {
				addresses[i] = s.VIP
				found++
			}
		}
		if found < firstUseServices {
			return fmt.Sprintf("%d Services have an address", found)
		}
		return ""
	})
	time.Sleep(3 * time.Second) // the servers' sidecars take the new Services
	self, err := os.Executable()
	if err != nil {
		b.Fatal(err)
	}
	before, figures := load(), figures{}
	r, w := pipe(b)
	d.start(b, "west", d.caller(b, "west"), []string{firstUseEnv + "=" + strings.Join(addresses, ",")}, null(b), w, self)
	_ = w.Close()
	var got firstUses
	if err := json.NewDecoder(r).Decode(&got); err != nil {
		b.Fatal(err)
	}
	for name, ms := range got.Ms {
		figures.add(name+" p50-ms", percentile(ms, 50))
		figures.add(name+" p99-ms", percentile(ms, 99))
	}
	figures.add("burst s", got.BurstSeconds)
	figures.add("failed", float64(got.Failed))
	figures.report(b, before)
}
