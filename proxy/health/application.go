package health

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"isthmus.dev/isthmus/mesh/ipstack"
)

// The kubelet's limits for an HTTP probe (kubernetes/kubernetes, pkg/probe/http).
const (
	maxRedirects = 10
	maxProbeBody = 10 << 10
)

// toApplication dials from the address by which the redirect knows connections to the application.
func toApplication(ctx context.Context, network, address string) (net.Conn, error) {
	to, _ := netip.ParseAddrPort(address) // a name is reached over IPv4
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: ipstack.SourceFor(to.Addr()).AsSlice()}}
	return dialer.DialContext(ctx, network, address)
}

// unverified is the kubelet's TLS configuration: it checks no certificate.
func unverified() *tls.Config { return &tls.Config{InsecureSkipVerify: true} }

// make asks the application; nil: it has answered as it should.
func (p Probe) make(ctx context.Context, pod string) error {
	at := func(host string, port uint16) string { return net.JoinHostPort(cmp.Or(host, pod), fmt.Sprint(port)) }
	if p.Hook && p.HTTP != nil {
		return p.HTTP.hook(ctx, at(p.HTTP.Host, p.HTTP.Port))
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(cmp.Or(p.Seconds, 1))*time.Second)
	defer cancel()
	switch {
	case p.HTTP != nil:
		return p.HTTP.probe(ctx, at(p.HTTP.Host, p.HTTP.Port))
	case p.TCP != nil:
		conn, err := toApplication(ctx, "tcp", at(p.TCP.Host, p.TCP.Port))
		if err != nil {
			return err
		}
		return conn.Close()
	case p.GRPC != nil:
		return p.GRPC.check(ctx, at("", p.GRPC.Port))
	}
	return errors.New("the probe has no handler")
}

func (p HTTPProbe) probe(ctx context.Context, at string) error {
	response, err := p.get(ctx, at, "kube-probe/isthmus")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, io.LimitReader(response.Body, maxProbeBody)); err != nil {
		return err
	}
	if response.StatusCode < 200 || response.StatusCode >= 400 {
		return fmt.Errorf("the application returned HTTP %d", response.StatusCode)
	}
	return nil
}

// hook runs a lifecycle hook as the kubelet does: without a timeout, with any status as success, and in plaintext without
// credentials if the application turns out not to speak TLS.
func (p HTTPProbe) hook(ctx context.Context, at string) error {
	const agent = "kube-lifecycle/isthmus"
	response, err := p.get(ctx, at, agent)
	if errors.Is(err, http.ErrSchemeMismatch) {
		headers := p.Headers
		p.TLS, p.Headers = false, nil
		for _, h := range headers {
			if http.CanonicalHeaderKey(h.Name) != "Authorization" {
				p.Headers = append(p.Headers, h)
			}
		}
		response, err = p.get(ctx, at, agent)
	}
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.ContentLength <= maxProbeBody { // the hook lasts until a short or streamed body ends
		_, _ = io.Copy(io.Discard, io.LimitReader(response.Body, maxProbeBody))
	}
	return nil
}

// get sends the request, and follows redirects that stay on its host.
func (p HTTPProbe) get(ctx context.Context, at, userAgent string) (*http.Response, error) {
	target, err := url.Parse(p.Path)
	if err != nil {
		target = &url.URL{Path: p.Path}
	}
	if target.Scheme, target.Host = "http", at; p.TLS {
		target.Scheme = "https"
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target.String(), nil)
	if err != nil {
		return nil, err
	}
	for _, h := range p.Headers {
		request.Header.Add(h.Name, h.Value)
	}
	for name, value := range map[string]string{"User-Agent": userAgent, "Accept": "*/*"} {
		if request.Header[name] == nil {
			request.Header.Set(name, value)
		} else if name == "Accept" && request.Header.Get(name) == "" {
			request.Header.Del(name)
		}
	}
	request.Host = request.Header.Get("Host")
	transport := &http.Transport{
		DisableKeepAlives: true, DisableCompression: true, DialContext: toApplication, TLSClientConfig: unverified(), Protocols: new(http.Protocols),
	}
	transport.Protocols.SetHTTP1(!p.HTTP2)
	transport.Protocols.SetHTTP2(true)
	transport.Protocols.SetUnencryptedHTTP2(p.HTTP2)
	client := http.Client{Transport: transport, CheckRedirect: func(next *http.Request, earlier []*http.Request) error {
		switch {
		case next.URL.Hostname() != target.Hostname():
			return http.ErrUseLastResponse
		case len(earlier) >= maxRedirects:
			return fmt.Errorf("the application redirected %d times", maxRedirects)
		}
		return nil
	}}
	return client.Do(request)
}

func (p *GRPCProbe) check(ctx context.Context, at string) error {
	security := insecure.NewCredentials()
	if p.TLS {
		security = credentials.NewTLS(unverified())
	}
	conn, err := grpc.NewClient("passthrough:///"+at, grpc.WithTransportCredentials(security), grpc.WithNoProxy(),
		grpc.WithContextDialer(func(ctx context.Context, at string) (net.Conn, error) {
			return toApplication(ctx, "tcp", at)
		}))
	if err != nil {
		return err
	}
	defer conn.Close()
	answer, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{Service: p.Service})
	if err != nil {
		return err
	}
	if answer.Status != healthpb.HealthCheckResponse_SERVING {
		return fmt.Errorf("the application returned %s", answer.Status)
	}
	return nil
}
