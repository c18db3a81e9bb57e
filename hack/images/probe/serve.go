package main

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

type server struct {
	name string
	// attempts counts by callHeader, and mirrored holds a Host by roundHeader. Both grow until the test ends.
	attempts, mirrored sync.Map
}

func serve(name string, files []string) error {
	s, failed := &server{name: name}, make(chan error)
	listen := func(run func(net.Listener) error, addresses ...string) {
		for _, address := range addresses {
			go func() {
				listener, err := net.Listen("tcp4", address)
				if err == nil {
					err = run(listener)
				}
				failed <- err
			}()
		}
	}
	listen(web(s.echo, nil), ":80", ":8080", ":8081", ":8082", ":8090", ":9090", "127.0.0.1:8070")
	listen(web(authorize, nil), ":8000")
	listen(s.lines(true), ":7000", ":7002")
	listen(s.lines(false), ":7001")
	if len(files) == 3 {
		pair, err := tls.LoadX509KeyPair(files[0], files[1])
		ca, caErr := os.ReadFile(files[2])
		if err := cmp.Or(err, caErr); err != nil {
			return err
		}
		simple := &tls.Config{Certificates: []tls.Certificate{pair}, ClientCAs: x509.NewCertPool()}
		simple.ClientCAs.AppendCertsFromPEM(ca)
		mutual := simple.Clone()
		mutual.ClientAuth = tls.RequireAndVerifyClientCert
		listen(web(s.echo, simple), ":443", ":8443")
		listen(web(s.echo, mutual), ":9443")
	}
	return <-failed
}

func web(handler http.HandlerFunc, secure *tls.Config) func(net.Listener) error {
	return func(listener net.Listener) error {
		s := &http.Server{Handler: handler, Protocols: &http.Protocols{}, ErrorLog: log.New(io.Discard, "", 0)}
		s.Protocols.SetHTTP1(true)
		s.Protocols.SetUnencryptedHTTP2(true)
		if secure != nil {
			listener = tls.NewListener(listener, secure)
		}
		return s.Serve(listener)
	}
}

func (s *server) at(local net.Addr) string {
	_, port, _ := net.SplitHostPort(local.String())
	return s.name + ":" + port
}

func (s *server) describe(r *http.Request) facts {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	f := facts{"pod": s.at(local), "path": r.RequestURI, "host": r.Host, "proto": r.Proto}
	f.addHeaders(">", r.Header)
	if r.TLS != nil {
		f["tls"] = cmp.Or(r.TLS.ServerName, "no-sni")
		if len(r.TLS.PeerCertificates) > 0 {
			f["client"] = r.TLS.PeerCertificates[0].Subject.CommonName
		}
	}
	return f
}

func (f facts) addHeaders(prefix string, headers http.Header) {
	for name, values := range headers {
		if name == "Set-Cookie" {
			// Istio repeats a hash cookie for each weighted destination. A client stores it once.
			values = slices.Compact(slices.Clone(values))
		}
		if !strings.HasPrefix(name, "Probe-") {
			f[prefix+strings.ToLower(name)] = strings.Join(values, ",")
		}
	}
}

func (s *server) echo(w http.ResponseWriter, r *http.Request) {
	f, query := s.describe(r), r.URL.Query()
	counter, _ := s.attempts.LoadOrStore(r.Header.Get(callHeader), &atomic.Int64{})
	attempt := counter.(*atomic.Int64).Add(1)
	if attempt > 1 {
		f["attempt"] = strconv.FormatInt(attempt, 10)
	}
	if until, err := strconv.ParseInt(query.Get("until"), 10, 64); err == nil && attempt >= until {
		clear(query)
	}
	delay, _ := time.ParseDuration(query.Get("delay"))
	time.Sleep(delay)
	switch round := r.Header.Get(roundHeader); {
	case query.Has("reset"):
		panic(http.ErrAbortHandler)
	case query.Has("remember"):
		s.mirrored.Store(round, r.Host)
	case query.Has("recall"):
		time.Sleep(100 * time.Millisecond)
		host, _ := s.mirrored.LoadOrStore(round, "nothing")
		f["recalled"] = host.(string)
	}
	if name, value, set := strings.Cut(query.Get("header"), ":"); set {
		w.Header().Set(name, value)
	}
	text, _ := json.Marshal(f)
	w.Header().Set(factsHeader, string(text))
	status, _ := strconv.Atoi(query.Get("status"))
	if r.Header.Get("Upgrade") == "websocket" {
		w.Header().Set("Connection", "upgrade")
		w.Header().Set("Upgrade", "websocket")
		status = http.StatusSwitchingProtocols
	}
	if r.Header.Get("Content-Type") == grpcType {
		w.Header().Set("Content-Type", grpcType)
		w.Header().Set("Grpc-Status", cmp.Or(query.Get("code"), "0"))
	}
	w.WriteHeader(cmp.Or(status, http.StatusOK))
	_, _ = io.WriteString(w, query.Get("body"))
}

// authorize is an external authorizer. It allows the requests with the header X-Pass: yes.
func authorize(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Checked", r.URL.Path)
	if r.Header.Get("X-Pass") != "yes" {
		w.WriteHeader(http.StatusForbidden)
	}
}

// lines sends each TCP client one line, at once or after the client's first, and then echoes.
func (s *server) lines(clientFirst bool) func(net.Listener) error {
	return func(listener net.Listener) error {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return err
			}
			go func() {
				defer conn.Close()
				f := facts{"pod": s.at(conn.LocalAddr())}
				if clientFirst {
					line, err := bufio.NewReader(conn).ReadString('\n')
					if err != nil {
						return
					}
					if strings.HasPrefix(line, "PROXY ") {
						f["proxy-protocol"] = "v1"
					} else if line != greeting {
						f["garbled"] = "true"
					}
				}
				_ = json.NewEncoder(conn).Encode(f)
				_, _ = io.Copy(conn, conn)
			}()
		}
	}
}
