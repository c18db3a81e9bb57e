package checks

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

// requests are those that the Envoys of some pods of shop have counted, with a label.
func (c *cluster) requests(t *testing.T, selector, label string) (sum float64) {
	t.Helper()
	for _, pod := range strings.Fields(c.kubectl(t, "-n", "shop", "get", "pods", "-l", selector, "-o", "jsonpath={.items[*].metadata.name}")) {
		page, err := c.typed.CoreV1().Pods("shop").ProxyGet("http", pod, "15020", "/metrics", nil).DoRaw(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(page)) {
			if strings.HasPrefix(line, "istio_requests_total{") && strings.Contains(line, label) {
				n, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
				if err != nil {
					t.Fatal(err)
				}
				sum += n
			}
		}
	}
	return sum
}

// counted: each call across passes the Envoys of both sides, and who forwards a port asks about it as of a Prometheus.
func counted(t *testing.T, from, to *cluster) {
	const sent = 25
	from.kubectl(t, "-n", "shop", "exec", "db-0", "-c", "echo", "--", "/echo", "load", "--for", "1s", "--rps", fmt.Sprint(sent), "http://reviews.shop.svc.clusterset.local/")
	eventually(t, "both sides have counted", func() error {
		const caller = `source_workload="db"`
		if client, server := from.requests(t, "app=db", caller), to.requests(t, "app=reviews", caller); client != sent || server != sent {
			return fmt.Errorf("of %d calls the client's Envoy has %v, the servers' have %v", sent, client, server)
		}
		return nil
	})
	command := exec.CommandContext(t.Context(), os.Getenv("ISTHMUS"), "--kubeconfig", from.Kubeconfig, "observe", "serve")
	out, err := command.StdoutPipe()
	if err == nil {
		err = command.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = command.Wait() }) // it was killed
	address, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the control plane answers in PromQL", func() error {
		response, err := http.Get(strings.TrimSpace(address) + "/api/v1/query?query=istio_requests_total")
		if err != nil {
			return err
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		return wants(string(text), err, `"source_workload":"db"`)
	})
}
