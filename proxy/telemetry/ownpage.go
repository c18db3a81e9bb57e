package telemetry

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"

	dto "github.com/prometheus/client_model/go"

	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/proxy/telemetry/metrics"
)

// ApplicationPage is where the application has a page for Prometheus of its own: it is added to the proxy's, as Istio does where a pod has the
// annotations prometheus.io/port and path. The zero value is nowhere.
type ApplicationPage struct {
	Port uint16 // on 127.0.0.1
	Path string // begins with a slash; empty: /metrics
	TLS  bool   // no certificate is verified
}

const (
	// applicationLate is how long it may take: Prometheus gives up on all after 10 s.
	applicationLate = 5 * time.Second
	// maxApplication bounds it, in bytes: some 30,000 series.
	maxApplication = 4 << 20
)

// ValidatePage refuses what cannot be, and the agent's own page at address.
func ValidatePage(p ApplicationPage, address string) error {
	_, own, _ := net.SplitHostPort(address)
	switch {
	case p.Port == 0 && p.Path != "":
		return fmt.Errorf("the application metrics path %q requires a port", p.Path)
	case p.Port != 0 && own == strconv.Itoa(int(p.Port)):
		return fmt.Errorf("port %d serves the proxy's metrics, not the application's", p.Port)
	case p.Path != "" && !strings.HasPrefix(p.Path, "/"):
		return fmt.Errorf("the application metrics path %q does not start with a slash", p.Path)
	}
	return nil
}

// page is what an application has answered.
type page struct {
	text        []byte
	openMetrics bool
	err         error
}

// fetch asks the application, while the proxy's own metrics are written. The channel has one answer; nil: there is nobody to ask.
func (p ApplicationPage) fetch(ctx context.Context) <-chan page {
	if p.Port == 0 {
		return nil
	}
	out := make(chan page, 1)
	go func() {
		text, openMetrics, err := p.get(ctx)
		out <- page{text, openMetrics, err}
	}()
	return out
}

func (p ApplicationPage) get(ctx context.Context) (text []byte, openMetrics bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, applicationLate)
	defer cancel()
	scheme := "http"
	if p.TLS {
		scheme = "https"
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("%s://127.0.0.1:%d%s", scheme, p.Port, cmp.Or(p.Path, "/metrics")), nil)
	if err != nil {
		return nil, false, err
	}
	r.Header.Set("Accept", "text/plain;version=0.0.4;q=1,*/*;q=0.1")
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dialApplication, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}} // no proxy of the environment's
	resp, err := client.Do(r)
	if err != nil {
		return nil, false, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, false, fmt.Errorf("the application returned %s", resp.Status)
	}
	text, err = io.ReadAll(io.LimitReader(resp.Body, maxApplication+1))
	if len(text) > maxApplication {
		return nil, false, fmt.Errorf("the response exceeds %d bytes", maxApplication)
	}
	return text, strings.HasPrefix(resp.Header.Get("Content-Type"), "application/openmetrics-text"), err
}

// dialApplication connects to a loopback address. An application may listen only on the pod's address, so it then tries the
// address that Prometheus has connected to, from the source address that the redirect lets through.
func dialApplication(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	pod, known := ctx.Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if !known || !errors.Is(err, syscall.ECONNREFUSED) {
		return conn, err
	}
	_, port, _ := net.SplitHostPort(address) // it was valid enough to be refused
	direct := net.Dialer{LocalAddr: &net.TCPAddr{IP: ipstack.SourceFor(pod.AddrPort().Addr()).AsSlice()}}
	return direct.DialContext(ctx, network, net.JoinHostPort(pod.IP.String(), port))
}

// addApplication writes what the application has said, and whether that could be read; taken are the families that are on the page already.
// The error is why the application's metrics are missing.
func addApplication(w io.Writer, answer <-chan page, taken map[string]bool) error {
	if answer == nil {
		return nil
	}
	said, up := <-answer, 0.0
	var text bytes.Buffer // whole or not at all
	err := said.err
	if err == nil {
		var families []*dto.MetricFamily
		if families, err = metrics.Application(said.text, said.openMetrics, taken); err == nil {
			err = metrics.Write(&text, families)
		}
	}
	if err == nil {
		up = 1
		_, _ = text.WriteTo(w) // it fails if nobody reads any more
	}
	_ = metrics.Write(w, []*dto.MetricFamily{metrics.Gauge("isthmus_agent_application_up", "1 if the application's metrics were scraped and merged into this response, otherwise 0.", up)})
	return err
}
