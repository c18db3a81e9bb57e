package main

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

const (
	grpcType = "application/grpc"
	greeting = "?not a request\n"
	timeout  = 2 * time.Second
)

type call struct {
	Method, URL, Round string
	Headers            http.Header
	// Via is dialled instead of the URL's host, and has a port if that differs too.
	Via, SNI string
	// Certificate is the client's, with its key, in PEM.
	Certificate []byte
}

func relay(in io.Reader, out io.Writer) error {
	for decoder := json.NewDecoder(in); decoder.More(); {
		var c call
		if err := decoder.Decode(&c); err != nil {
			return err
		}
		f := facts{}
		if err := c.send(f); err != nil {
			f = facts{"status": failure(err)}
		}
		if err := json.NewEncoder(out).Encode(f); err != nil {
			return err
		}
	}
	return nil
}

// failure does not tell a refusal from a close or a reset, which depends on timing.
func failure(err error) string {
	if _, unresolved := errors.AsType[*net.DNSError](err); unresolved {
		return "unresolved"
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return "timeout"
	}
	return "closed"
}

// send uses a new connection, and sends the path exactly as it is written.
func (c call) send(f facts) error {
	scheme, rest, _ := strings.Cut(c.URL, "://")
	authority, path, _ := strings.Cut(rest, "/")
	named, via := &url.URL{Host: authority}, &url.URL{Host: cmp.Or(c.Via, authority)}
	port := cmp.Or(via.Port(), named.Port(), map[string]string{"https": "443"}[scheme], "80")
	conn, err := net.DialTimeout("tcp4", net.JoinHostPort(via.Hostname(), port), timeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	switch scheme {
	case "tcp", "silent", "listen":
		return converse(conn, scheme, f)
	case "https":
		if conn, err = c.handshake(conn, cmp.Or(c.SNI, named.Hostname()), f); err != nil {
			return err
		}
	}
	c.Headers.Set(callHeader, rand.Text())
	c.Headers.Set(roundHeader, c.Round)
	response, err := c.request(conn, scheme, authority, "/"+path)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	f["status"] = strconv.Itoa(response.StatusCode)
	f.addHeaders("<", response.Header)
	body, err := io.ReadAll(response.Body)
	f["body"] = string(body)
	return errors.Join(err, json.Unmarshal([]byte(cmp.Or(response.Header.Get(factsHeader), "{}")), &f))
}

// converse reads the server's line. A silent client then checks that the server hears it too.
func converse(conn net.Conn, scheme string, f facts) error {
	if scheme == "tcp" {
		fmt.Fprint(conn, greeting)
	}
	f["status"] = "connected"
	decoder := json.NewDecoder(conn)
	if err := decoder.Decode(&f); err != nil || scheme != "silent" {
		return err
	}
	fmt.Fprintln(conn, "{}")
	return decoder.Decode(&f)
}

// handshake accepts every certificate, and reports its name.
func (c call) handshake(conn net.Conn, sni string, f facts) (net.Conn, error) {
	secure := tls.Client(conn, &tls.Config{
		ServerName: sni, InsecureSkipVerify: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			pair, _ := tls.X509KeyPair(c.Certificate, c.Certificate) // empty if the call has none
			return &pair, nil
		},
	})
	if err := secure.Handshake(); err != nil {
		return nil, err
	}
	f["server"] = secure.ConnectionState().PeerCertificates[0].Subject.CommonName
	return secure, nil
}

func (c call) request(conn net.Conn, scheme, authority, path string) (*http.Response, error) {
	request := &http.Request{Method: c.Method, Header: c.Headers, URL: &url.URL{Scheme: "http", Host: authority, Opaque: path}}
	switch scheme {
	case "grpc":
		request.Method = http.MethodPost
		c.Headers.Set("Content-Type", grpcType)
		fallthrough
	case "h2c":
		transport := &http.Transport{
			Protocols: &http.Protocols{}, DisableCompression: true,
			DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		}
		transport.Protocols.SetUnencryptedHTTP2(true)
		c.Headers.Set("User-Agent", "")
		return transport.RoundTrip(request)
	}
	var head strings.Builder
	fmt.Fprintf(&head, "%s %s HTTP/%s\r\nHost: %s\r\n", c.Method, path, cmp.Or(map[string]string{"http10": "1.0"}[scheme], "1.1"), authority)
	if err := c.Headers.Write(&head); err != nil {
		return nil, err
	}
	fmt.Fprint(conn, head.String()+"\r\n")
	return http.ReadResponse(bufio.NewReader(conn), request)
}
