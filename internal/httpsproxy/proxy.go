// Package httpsproxy opens connections to other clusters' gateways, through the HTTP proxy that HTTPS_PROXY names.
package httpsproxy

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"golang.org/x/net/http/httpproxy"
)

const (
	// proxyTimeout covers the connection to the proxy and the proxy's connection to the gateway.
	proxyTimeout = 3 * time.Second
	// maxResponse limits the header of the proxy's response, in bytes.
	maxResponse = 16 << 10
)

// ErrNoProxy means that HTTPS_PROXY is unset, or that NO_PROXY exempts the address.
var ErrNoProxy = errors.New("no HTTP proxy applies")

// Dial connects to HOST:PORT through HTTPS_PROXY, or directly if no proxy applies or the proxy fails. The fallback serves
// clusters that set a proxy in every pod and reach each other over a private network.
func Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, proxied := ThroughProxy(ctx, address, address)
	if proxied == nil {
		return conn, nil
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil && !errors.Is(proxied, ErrNoProxy) {
		return nil, fmt.Errorf("%w; without the proxy: %w", proxied, err)
	}
	return conn, err
}

// ThroughProxy asks HTTPS_PROXY for a connection to address. NO_PROXY may name either address or resolved, its IP form.
func ThroughProxy(ctx context.Context, address, resolved string) (net.Conn, error) {
	proxy := proxyFor(address)
	if proxy == nil || proxyFor(resolved) == nil {
		return nil, ErrNoProxy
	}
	conn, err := connect(ctx, proxy, address)
	if err != nil {
		return nil, fmt.Errorf("HTTPS_PROXY %s: %w", proxy.Host, err) // the rest of the URL may hold a password
	}
	return conn, nil
}

// Proxied reports whether HTTPS_PROXY applies to HOST:PORT.
func Proxied(address string) bool { return proxyFor(address) != nil }

func proxyFor(address string) *url.URL {
	// The error is about CGI programs, which this is not.
	proxy, _ := httpproxy.FromEnvironment().ProxyFunc()(&url.URL{Scheme: "https", Host: address})
	return proxy
}

func connect(ctx context.Context, proxy *url.URL, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, proxyTimeout)
	defer cancel()
	var conn net.Conn
	var err error
	switch proxy.Scheme {
	case "http":
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(proxy.Hostname(), cmp.Or(proxy.Port(), "80")))
	case "https":
		conn, err = new(tls.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(proxy.Hostname(), cmp.Or(proxy.Port(), "443")))
	default:
		err = fmt.Errorf("the scheme %q is not supported; use http or https", proxy.Scheme)
	}
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	err = request(conn, proxy.User, address)
	if !stop() {
		return nil, fmt.Errorf("CONNECT %s: %w", address, ctx.Err())
	}
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("CONNECT %s: %w", address, err)
	}
	return conn, nil
}

// request sends CONNECT and reads the response. A TLS server speaks second, so the buffer cannot swallow any of its bytes.
func request(conn net.Conn, user *url.Userinfo, address string) error {
	r := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address, Header: http.Header{}}
	if user != nil {
		password, _ := user.Password()
		r.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
	}
	if err := r.Write(conn); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxResponse)), r)
	if err != nil {
		return err
	}
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("the proxy responded with %d %s", response.StatusCode, http.StatusText(response.StatusCode))
	}
	return nil
}
