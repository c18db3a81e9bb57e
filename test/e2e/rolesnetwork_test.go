package e2e

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
)

// Roles outside the mesh, and at its ports; see TestMain.

func echoDatagrams(conn net.PacketConn) {
	buffer := make([]byte, 512)
	for {
		n, from, err := conn.ReadFrom(buffer)
		if err != nil {
			return
		}
		_, _ = conn.WriteTo(buffer[:n], from) // the client reports a loss
	}
}

// playIstioServer responds with the client's application protocols and identity. With a key pair it is Istio's sidecar and
// its application; without one it is the application behind our sidecar.
func playIstioServer(args []string) error {
	var offered sync.Map // by the client's address
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, peer, _ := strings.Cut(r.Header.Get("X-Forwarded-Client-Cert"), "URI=")
		protocols, _ := offered.LoadOrStore(r.RemoteAddr, "plain")
		if r.TLS != nil {
			peer = r.TLS.PeerCertificates[0].URIs[0].String()
		}
		_, _ = fmt.Fprint(w, protocols, " ", peer)
	})}
	failed := make(chan error)
	for port := 8000; port <= 8003; port++ {
		l, err := net.Listen("tcp4", fmt.Sprint(":", port))
		if err != nil {
			return err
		}
		if len(args) > 0 {
			greet := func(h *tls.ClientHelloInfo) (*tls.Certificate, error) {
				if !slices.Contains(h.SupportedProtos, "istio") || slices.Contains(h.SupportedProtos, "istio-peer-exchange") {
					return nil, fmt.Errorf("the client offers %v", h.SupportedProtos)
				}
				offered.Store(h.Conn.RemoteAddr().String(), strings.Join(h.SupportedProtos, ","))
				pair, err := tls.LoadX509KeyPair(args[0], args[0])
				return &pair, err
			}
			l = tls.NewListener(l, &tls.Config{ClientAuth: tls.RequireAnyClientCert, GetCertificate: greet})
		}
		go func() { failed <- server.Serve(l) }()
	}
	fmt.Println("ready")
	return <-failed
}

// playOutside is a machine that knows nothing of any mesh: HTTP, a server that speaks first, and a name server that says of every
// name that it is this machine's.
func playOutside(address string) error {
	raw, err := net.Listen("tcp", fmt.Sprintf("%s:%d", address, outsideRaw))
	if err != nil {
		return err
	}
	go func() {
		for {
			c, err := raw.Accept()
			if err != nil {
				return
			}
			fmt.Fprintln(c, `{"service":"outside","instance":"outside","cluster":"nowhere"}`)
			_ = c.Close()
		}
	}()
	names := &dns.Server{Addr: fmt.Sprintf("%s:%d", address, outsideNames), Net: "udp", Handler: dns.HandlerFunc(serveOutsideDNS)}
	datagrams, err := net.ListenPacket("udp", fmt.Sprintf("%s:%d", address, outsideRaw))
	if err != nil {
		return err
	}
	go echoDatagrams(datagrams)
	go func() { _ = names.ListenAndServe() }()
	accept := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Seen-Host", r.Host)
		w.Header().Set("Seen-Target", r.RequestURI)
		w.WriteHeader(http.StatusAccepted)
	})
	secure := httptest.NewUnstartedServer(accept) // its certificate is vouched for by nobody
	if secure.Listener, err = net.Listen("tcp", fmt.Sprintf("%s:%d", address, outsideTLS)); err != nil {
		return err
	}
	secure.StartTLS()
	mutual := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS.PeerCertificates[0].Subject.CommonName != "billing.example" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		accept(w, r)
	}))
	mutual.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	if mutual.Listener, err = net.Listen("tcp", fmt.Sprintf("%s:%d", address, outsideMTLS)); err != nil {
		return err
	}
	mutual.StartTLS()
	return http.ListenAndServe(fmt.Sprintf("%s:%d", address, outsideWeb), accept)
}

// playPorts runs the programs of TestProxyPorts.
func playPorts(role string, args []string) error {
	switch role {
	case "ports-server": // reports the pod's listening ports on each port in args
		failed := make(chan error)
		for _, port := range args {
			go func() {
				failed <- http.ListenAndServe(":"+port, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					listening, _ := podSockets()
					fmt.Fprint(w, strings.Join(listening, " "))
				}))
			}()
		}
		return <-failed
	case "ports-dialer": // holds one connection to each port of the proxy, here and in the pod args[0]
		return dialProxyPorts(args[0])
	}
	return fmt.Errorf("no role %s", role)
}

// podSockets returns the listening TCP ports of this network namespace, and the number of its open connections.
func podSockets() (listening []string, open int) {
	for _, file := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		table, _ := os.ReadFile(file)
		for line := range strings.Lines(string(table)) {
			switch f := strings.Fields(line); f[3] {
			case "0A":
				port, _ := strconv.ParseUint(f[1][strings.IndexByte(f[1], ':')+1:], 16, 16)
				listening = append(listening, fmt.Sprint(port))
			case "01":
				open++
			}
		}
	}
	slices.Sort(listening)
	return slices.Compact(listening), open
}

// dialProxyPorts sends a line to every port that a proxy listens on, and waits until the peer closes the connection.
// A port that loops keeps the connection open until its listener is full.
func dialProxyPorts(remote string) error {
	ports, _ := podSockets()
	if !slices.Contains(ports, "15001") || !slices.Contains(ports, "15006") {
		return fmt.Errorf("the sidecar listens on %v", ports)
	}
	outward, err := net.Dial("udp", remote+":9")
	if err != nil {
		return err
	}
	own := outward.LocalAddr().(*net.UDPAddr).IP.String()
	var errs []error
	for _, host := range []string{"127.0.0.1", "127.0.0.2", own, remote} {
		for _, port := range ports {
			conn, err := net.Dial("tcp", net.JoinHostPort(host, port))
			if err != nil {
				continue // it does not listen on that address
			}
			_, _ = io.WriteString(conn, "\x00\x01x\r\n\r\n") // malformed in HTTP and in DNS
			_ = conn.SetReadDeadline(time.Now().Add(30 * time.Second))
			if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
				errs = append(errs, fmt.Errorf("%s:%s keeps the connection open", host, port))
			}
			conn.Close()
		}
	}
	return errors.Join(errs...)
}
