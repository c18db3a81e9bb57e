package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spiffe/go-spiffe/v2/bundle/spiffebundle"
	"github.com/spiffe/go-spiffe/v2/federation"
	"github.com/spiffe/go-spiffe/v2/spiffeid"
	"github.com/spiffe/go-spiffe/v2/spiffetls/tlsconfig"
	"github.com/spiffe/go-spiffe/v2/workloadapi"

	"isthmus.dev/isthmus/test/kit/fakes"
)

// Roles that test identities and trust; see TestMain.

// playFeed serves what lasts: at args[0] TCP, whose server speaks first and then echoes, at args[1] HTTP, whose page /stream
// never ends.
func playFeed(args []string) error {
	go func() {
		_ = http.ListenAndServe(args[1], http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			for ok := true; ok; time.Sleep(100 * time.Millisecond) {
				_, err := fmt.Fprintln(w, "news")
				ok = err == nil && r.URL.Path == "/stream" && http.NewResponseController(w).Flush() == nil
			}
		}))
	}()
	return accept(args[0], func(c net.Conn) {
		fmt.Fprintln(c, "hello")
		_, _ = io.Copy(c, c)
	})
}

// evicted is an attacker with a member's keys and TLS of his own, which asks for no Envoy and no control plane.
type evicted struct {
	gateway string
	cert    tls.Certificate
	mu      sync.Mutex // guards standard output
}

// say prints something with its time, in milliseconds since 1970.
func (e *evicted) say(what string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	fmt.Println(time.Now().UnixMilli(), what)
}

// connect makes a connection to a port of feed through the gateway. Before it shows its certificate it waits for pause.
func (e *evicted) connect(port string, pause func()) (net.Conn, *bufio.Reader, error) {
	c, err := tls.DialWithDialer(&net.Dialer{Timeout: 20 * time.Second}, "tcp", e.gateway, &tls.Config{
		ServerName: "s0.outbound_." + port + "_._.feed.strangers.svc.clusterset.local", MinVersion: tls.VersionTLS13,
		InsecureSkipVerify:   true, //nolint:gosec // the attacker does not care who answers
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { pause(); return &e.cert, nil },
	})
	if err != nil {
		return nil, nil, err
	}
	return c, bufio.NewReader(c), nil
}

// greeted is connect to the TCP port, up to the server's first word.
func (e *evicted) greeted(pause func()) (net.Conn, *bufio.Reader, error) {
	c, r, err := e.connect("7100", pause)
	if err == nil {
		_, err = r.ReadString('\n')
	}
	return c, r, err
}

// ask sends a request, and gives the answer's status.
func ask(c net.Conn, r *bufio.Reader, page string) (int, error) {
	if _, err := fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: feed\r\n\r\n", page); err != nil {
		return 0, err
	}
	reply, err := http.ReadResponse(r, nil)
	if err != nil || page != "/" {
		return 0, err
	}
	_, err = io.Copy(io.Discard, reply.Body)
	return reply.StatusCode, err
}

// playEvicted holds open at the gateway args[0], with the certificate in file args[1], whatever it can, and says when each
// of it ends.
func playEvicted(args []string) error {
	cert, err := tls.LoadX509KeyPair(args[1], args[1])
	if err != nil {
		return err
	}
	e, at := &evicted{gateway: args[0], cert: cert}, func() {}
	_, idle, err := e.greeted(at)
	if err != nil {
		return fmt.Errorf("TCP: %w", err)
	}
	live, answers, err := e.connect("8100", at)
	if err != nil {
		return fmt.Errorf("HTTP: %w", err)
	}
	long, news, err := e.connect("8100", at)
	if err == nil {
		_, err = ask(long, news, "/stream")
	}
	if err != nil {
		return fmt.Errorf("a stream: %w", err)
	}
	var all sync.WaitGroup
	all.Go(func() { // it says nothing, and hears nothing
		_, _ = idle.ReadByte()
		e.say("connection cut")
	})
	all.Go(func() {
		_, _ = io.Copy(io.Discard, news)
		e.say("stream cut")
	})
	all.Go(func() {
		for status := http.StatusOK; status == http.StatusOK; time.Sleep(20 * time.Millisecond) {
			status, _ = ask(live, answers, "/")
		}
		e.say("request refused")
	})
	all.Go(func() {
		for refused := 0; refused < 20; time.Sleep(50 * time.Millisecond) {
			c, _, err := e.greeted(at)
			switch {
			case err != nil:
				if refused++; refused == 1 {
					e.say("handshake refused")
				}
			case refused > 0:
				e.say("handshake taken again")
			}
			if c != nil {
				_ = c.Close()
			}
		}
	})
	all.Go(func() {
		// The server bounds a handshake to 5 s.
		_, r, err := e.greeted(func() { e.say("parked"); time.Sleep(3 * time.Second) })
		if err == nil {
			_, _ = r.ReadByte()
		}
		e.say("parked cut")
	})
	all.Wait()
	return nil
}

// playHostile is the attacker's program: it dials args[0] with server name args[1], shows the
// certificate in file args[2], sends one request and prints what came back.
func playHostile(args []string) error {
	address, sni, file := args[0], args[1], args[2]
	controlPlane := !strings.Contains(sni, "outbound_")
	cert, err := tls.LoadX509KeyPair(file, file)
	if err != nil {
		return err
	}
	conn, err := net.DialTimeout("tcp", address, 5*time.Second)
	if err != nil {
		fmt.Println("refused: connect:", err)
		return nil
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(5 * time.Second))
	var sessions sessions
	defer func() {
		if sessions.given {
			fmt.Println("a session to resume was given")
		}
	}()
	config := &tls.Config{
		ServerName: sni, MinVersion: tls.VersionTLS13, ClientSessionCache: &sessions,
		// The attacker does not care who answers. GetClientCertificate shows the certificate
		// whatever authorities the server asks for.
		InsecureSkipVerify:   true, //nolint:gosec // see above
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil },
	}
	if controlPlane {
		config.NextProtos = []string{"h2"}
	}
	c := tls.Client(conn, config)
	if controlPlane { // a member is answered with HTTP/2 settings (RFC 9113 §3.4)
		frame := make([]byte, 9)
		_, err := c.Write([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"))
		if err == nil {
			_, err = io.ReadFull(c, frame)
		}
		if err != nil {
			fmt.Println("refused: control plane:", err)
			return nil
		}
		fmt.Println("answered: frame", frame[3])
		return nil
	}
	if _, err := fmt.Fprintf(c, "GET / HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", strings.TrimPrefix(sni, "s0.")); err != nil {
		fmt.Println("refused: handshake:", err)
		return nil
	}
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		fmt.Println("refused: response:", err)
		return nil
	}
	fmt.Println("answered:", resp.StatusCode)
	return nil
}

// sessions notes whether a server gives any to resume. A certificate would get in by one that has ended since.
type sessions struct{ given bool }

func (*sessions) Get(string) (*tls.ClientSessionState, bool) { return nil, false }

func (s *sessions) Put(_ string, state *tls.ClientSessionState) { s.given = s.given || state != nil }

// partnerAsk is what the program of another trust domain is to do; it answers with one string. What it is made of is go-spiffe
// and an authority of its own: nothing of ours.
type partnerAsk struct {
	Do string // bundle, serve, prepare, activate, retire, call, hold, held
	At string // address
	// For a call: the server name, who to say to be, the trust domain that has to answer and its bundle.
	SNI      string
	As, DNS  []string
	Of, Told string
	TCP      bool
}

func playPartner(args []string) error {
	d, err := fakes.NewPartner(args[0])
	if err != nil {
		return err
	}
	var held net.Conn
	answers, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var ask partnerAsk
		if err := answers.Decode(&ask); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		said, err := "", error(nil)
		switch ask.Do {
		case "bundle":
			var b []byte
			b, err = d.Bundle().Marshal()
			said = string(b)
		case "serve":
			err = publish(d, ask.At)
		case "prepare":
			err = d.Prepare()
		case "activate":
			d.Activate()
		case "retire":
			d.Retire()
		case "call":
			var c net.Conn
			if said, c, err = callAs(d, ask); c != nil {
				_ = c.Close()
			}
		case "hold":
			said, held, err = callAs(d, ask)
		case "held": // nothing is said on it: either it ends or the time does
			_ = held.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
			if _, err := held.Read(make([]byte, 1)); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
				said = "closed"
			}
		}
		if err != nil {
			said = "refused: " + err.Error()
		}
		if err := out.Encode(said); err != nil {
			return err
		}
	}
}

// publish serves the bundle with https_spiffe.
func publish(d *fakes.Partner, at string) error {
	handler, err := federation.NewHandler(d.ID, d)
	if err != nil {
		return err
	}
	l, err := tls.Listen("tcp", at, &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		return d.Certificate([]string{d.ID.IDString() + "/spire/server"})
	}})
	if err == nil {
		go func() {
			_ = (&http.Server{Handler: handler, ReadHeaderTimeout: time.Second, ErrorLog: log.New(io.Discard, "", 0)}).Serve(l)
		}()
	}
	return err
}

// callAs makes one request through a gateway, and says who the service took the caller for.
func callAs(d *fakes.Partner, ask partnerAsk) (string, net.Conn, error) {
	cert, err := d.Certificate(ask.As, ask.DNS...)
	if err != nil {
		return "", nil, err
	}
	td, err := spiffeid.TrustDomainFromString(ask.Of)
	if err != nil {
		return "", nil, err
	}
	known, err := spiffebundle.Parse(td, []byte(ask.Told))
	if err != nil {
		return "", nil, err
	}
	config := &tls.Config{
		ServerName: ask.SNI, MinVersion: tls.VersionTLS13, InsecureSkipVerify: true, //nolint:gosec // verified by SPIFFE ID, below
		VerifyPeerCertificate: tlsconfig.VerifyPeerCertificate(known, tlsconfig.AuthorizeMemberOf(td)),
		GetClientCertificate:  func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil },
	}
	if ask.TCP {
		c, err := tls.DialWithDialer(&net.Dialer{Timeout: 5 * time.Second}, "tcp", ask.At, config)
		if err != nil {
			return "", nil, err
		}
		_ = c.SetDeadline(time.Now().Add(5 * time.Second))
		line, err := bufio.NewReader(c).ReadString('\n')
		if err != nil {
			_ = c.Close()
			return "", nil, err
		}
		return answered([]byte(line)), c, nil
	}
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{
		TLSClientConfig: config, ForceAttemptHTTP2: true, DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", ask.At)
		},
	}}
	r, err := client.Get("https://service/")
	if err != nil {
		return "", nil, err
	}
	defer func() { _ = r.Body.Close() }()
	body, err := io.ReadAll(r.Body)
	if err == nil && r.StatusCode != http.StatusOK {
		err = errors.New(r.Status)
	}
	return answered(body), nil, err
}

func answered(doc []byte) string {
	var said struct{ Service, Cluster, Peer string }
	if err := json.Unmarshal(doc, &said); err != nil {
		return "refused: " + err.Error()
	}
	return strings.TrimSpace(said.Service + " of " + said.Cluster + " answers " + said.Peer)
}

// playSPIFFE is what programs do that speak mTLS themselves, by go-spiffe as its documentation has it.
//
//	spiffe-server ADDRESS    tells each client who it is
//	spiffe-client HOST:PORT  prints who the server is and who that says is calling, and ends when that one's trust domain is
//	                         not to be trusted any more
func playSPIFFE(role string, args []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	source, err := workloadapi.NewX509Source(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = source.Close() }()
	peer := func(c *tls.Conn) spiffeid.ID {
		id, _ := spiffeid.FromURI(c.ConnectionState().PeerCertificates[0].URIs[0])
		return id
	}
	if role == "spiffe-server" {
		l, err := tls.Listen("tcp", args[0], tlsconfig.MTLSServerConfig(source, source, tlsconfig.AuthorizeAny()))
		if err != nil {
			return err
		}
		for {
			conn, err := l.Accept()
			if err != nil {
				return err
			}
			c := conn.(*tls.Conn)
			if c.HandshakeContext(ctx) == nil {
				fmt.Fprintln(c, "hello", peer(c))
			}
			_ = c.Close()
		}
	}
	var server spiffeid.ID
	for ; server.IsZero(); time.Sleep(50 * time.Millisecond) {
		c, err := tls.Dial("tcp", args[0], tlsconfig.MTLSClientConfig(source, source, tlsconfig.AuthorizeAny()))
		if err != nil {
			continue // it may not be there yet
		}
		if line, err := bufio.NewReader(c).ReadString('\n'); err == nil {
			server = peer(c)
			fmt.Print(server, " says ", line)
		}
		_ = c.Close()
	}
	for {
		if _, err := source.GetX509BundleForTrustDomain(server.TrustDomain()); err != nil {
			return nil
		}
		select {
		case <-source.Updated():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
