package e2e

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/miekg/dns"
)

// Roles that send and serve HTTP; see TestMain.

// playFields are a server that answers what reached it, or 503 if it is broken, and a client that sends requests of [fieldCases].
func playFields(role string, args []string) error {
	if role == "fields-server" {
		return http.ListenAndServe(args[0], http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("X-Secret", "1")
			w.Header().Set("X-App", "old")
			if len(args) > 1 {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			fmt.Fprintf(w, "saw %s %s host=%s %s", r.Method, r.RequestURI, r.Host, fieldsOf(r.Header))
		}))
	}
	for _, c := range fieldCases {
		host := args[0]
		if c.frail {
			host = args[1]
		}
		fmt.Printf("%q => %s\n", c.send, oneAnswer(host, fieldRequest(c.send, "a")))
	}
	return nil
}

// fieldRequest is the request of one of fieldCases.
func fieldRequest(send, host string) string {
	method, rest, _ := strings.Cut(send, " ")
	path, fields, _ := strings.Cut(rest, " ")
	if fields != "" {
		fields += "\r\n"
	}
	return method + " " + path + " HTTP/1.1\r\nHost: " + host + "\r\n" + fields + "\r\n"
}

// fieldCases are requests as "method path fields", with parts of what is answered and what is not in it.
var fieldCases = []struct {
	send  string
	want  []string
	not   string
	frail bool // is for the service that fails in east
}{
	{send: "GET /headers?a x-gone: 1", want: []string{"200 ", " x-app=set,added: saw ", "host=other.example ", "x-own=1 ", "x-path=/headers?a 100% ", "x-set=new"}, not: "x-secret"},
	{send: "GET /prefix/a?b", want: []string{"saw GET /new/a?b host=new.example "}},
	{send: "GET /regex/one/two?b", want: []string{"saw GET /two/one?b host=a "}},
	{send: "GET /moved?b", want: []string{"307 ", "location=https://there.example:8443/there?b:"}, not: "saw"},
	{send: "GET /derived/b", want: []string{"301 ", "location=http://a:8000/there/b:"}, not: "saw"},
	{send: "GET /answered", want: []string{"418 ", ": short and stout"}},
	{send: "GET /bytes", want: []string{"200 ", "content-type=application/json", ": {}"}},
	{send: "OPTIONS /cors access-control-request-method: GET\r\norigin: https://a.example", not: "saw", want: []string{"200 ", "access-control-allow-credentials=true",
		"access-control-allow-headers=x-token", "access-control-allow-methods=GET", "access-control-allow-origin=https://a.example", "access-control-max-age=3600"}},
	{send: "OPTIONS /cors access-control-request-method: GET\r\norigin: https://b.example", want: []string{"200 "}, not: "allow-origin"},
	{send: "GET /cors origin: https://a.example", want: []string{"access-control-expose-headers=x-count", "saw GET /cors"}},
	{send: "GET /match?v=2", want: []string{"201 "}},
	{send: "GET /match?v=3", want: []string{"saw GET /match?v=3"}},
	{send: "GET /match?v=2 x-no: 1", want: []string{"saw GET /match?v=2"}},
	{send: "GET /match?v=2 x-forwarded-proto: https", want: []string{"saw GET /match?v=2"}},
	{send: "GET /mine", want: []string{"201 "}},
	{send: "GET /away", want: []string{"200 "}, frail: true},
}

// playHabit are programs with habits that a proxy in between easily breaks. Servers listen on args[0], clients call it;
// a client prints what it saw.
//
//	tls-server, tls-client          TLS of the application's own; args[1] is the file of its certificate
//	names                           args are names with types of records, NAME/TYPE: what the pod's resolver says of each
func playHabit(role string, args []string) error {
	switch role {
	case "tls-server":
		return tlsServer(args[0], args[1])
	case "tls-client":
		trusted, err := os.ReadFile(args[1])
		if err != nil {
			return err
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(trusted)
		client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
		reply, err := client.Get("https://" + args[0] + "/")
		if err != nil {
			return err
		}
		fmt.Println(reply.StatusCode, reply.TLS.PeerCertificates[0].Subject.CommonName)
		return reply.Body.Close()
	case "names":
		for _, question := range args {
			fmt.Println(question, resolve(question))
		}
		return nil
	}
	return fmt.Errorf("no role %q", role)
}

func accept(address string, serve func(net.Conn)) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer c.Close()
			serve(c)
		}()
	}
}

// tlsServer serves with a certificate that it makes for its clusterset host and writes to a file.
func tlsServer(address, file string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	shape := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "the application's own"}, DNSNames: []string{"vault.strangers.svc.clusterset.local"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, shape, shape, key.Public(), key)
	if err != nil {
		return err
	}
	l, err := tls.Listen("tcp", address, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}})
	if err != nil {
		return err
	}
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o644); err != nil {
		return err
	}
	return http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "secret") }))
}

// resolve asks the server that resolv.conf(5) names, as any program does.
func resolve(question string) string {
	conf, err := dns.ClientConfigFromFile("/etc/resolv.conf")
	if err != nil {
		return err.Error()
	}
	name, kind, _ := strings.Cut(question, "/")
	m := new(dns.Msg)
	m.SetQuestion(dns.Fqdn(name), dns.StringToType[kind])
	reply, err := dns.Exchange(m, net.JoinHostPort(conf.Servers[0], conf.Port))
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(dns.RcodeToString[reply.Rcode], " ", len(reply.Answer))
}

// playOdd are a server that says what reached it, and a client that sends what few clients send, as bytes.
func playOdd(role string, args []string) error {
	if role == "odd-server" {
		return http.ListenAndServe(args[0], http.HandlerFunc(describe))
	}
	for _, r := range oddRequests(args[0]) {
		fmt.Printf("%s: %s\n", r.why, strings.Join(exchange(args[0], r.bytes), " | "))
	}
	return nil
}

// describe answers with what is worth knowing of a request.
func describe(w http.ResponseWriter, r *http.Request) {
	n, _ := io.Copy(io.Discard, r.Body)
	text := fmt.Sprintf("%s %s host=%s body=%d", r.Method, r.RequestURI, r.Host, n)
	if long := r.Header.Get("X-Long"); long != "" {
		text += fmt.Sprintf(" long=%d", len(long))
	}
	if r.URL.RawQuery == "long" {
		w.Header().Set("X-Long", strings.Repeat("r", 50_000))
	}
	fmt.Fprint(w, text)
}

// oddRequest is one, and what the client is to see of each answer.
type oddRequest struct {
	why, bytes string
	want       []string
}

func oddRequests(address string) []oddRequest {
	host, _, _ := net.SplitHostPort(address)
	get := func(target, more string) string { return "GET " + target + " HTTP/1.1\r\nHost: a\r\n" + more + "\r\n" }
	return []oddRequest{
		{"any host", get("/x", ""), []string{"200 GET /x host=a body=0"}},
		{"the host in capitals, with its dot", "GET /x HTTP/1.1\r\nHost: " + strings.ToUpper(host) + ".\r\n\r\n",
			[]string{"200 GET /x host=" + strings.ToUpper(host) + ". body=0"}},
		{"HTTP/1.0", "GET /x HTTP/1.0\r\nHost: a\r\n\r\n", []string{"200 GET /x host=a body=0"}},
		{"HTTP/1.0 without a host", "GET /x HTTP/1.0\r\n\r\n", []string{"200 GET /x host=" + address + " body=0"}},
		{"a whole URL", "GET http://" + address + "/x?y=1 HTTP/1.1\r\nHost: a\r\n\r\n", []string{"200 GET /x?y=1 host=" + address + " body=0"}},
		{"a path with dots is the one that rules are about; the rest stays", get("/a/../b//c%2Fd%2e", ""), []string{"200 GET /b//c%2Fd. host=a body=0"}},
		{"a header of 50 kB", get("/x", "X-Long: "+strings.Repeat("a", 50_000)+"\r\n"), []string{"200 GET /x host=a body=0 long=50000"}},
		{"an answer's header of 50 kB", get("/x?long", ""), []string{"200 GET /x?long host=a body=0 answered long=50000"}},
		{"a body that is announced first", "POST /x HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\nhello",
			[]string{"200 POST /x host=a body=5"}},
		{"a body in chunks", "POST /x HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n", []string{"200 POST /x host=a body=5"}},
		{"GET with a body", get("/x", "Content-Length: 5\r\n") + "hello", []string{"200 GET /x host=a body=5"}},
		{"a method of WebDAV", "PROPFIND /x HTTP/1.1\r\nHost: a\r\n\r\n", []string{"200 PROPFIND /x host=a body=0"}},
		{"two requests at once", get("/1", "") + get("/2", "Connection: close\r\n"), []string{"200 GET /1 host=a body=0", "200 GET /2 host=a body=0"}},
		{"an offer of HTTP/2 that is not taken", get("/x", "Upgrade: h2c\r\nConnection: Upgrade, HTTP2-Settings\r\nHTTP2-Settings: AAMAAABkAARAAAAAAAIAAAAA\r\n"),
			[]string{"200 GET /x host=a body=0"}},
		{"an offer of TLS with a body", "POST /x HTTP/1.1\r\nHost: a\r\nUpgrade: TLS/1.2\r\nConnection: Upgrade\r\nContent-Length: 5\r\n\r\nhello",
			[]string{"200 POST /x host=a body=5"}},
		{"an underscore in a header name", get("/x", "X_Y: 1\r\n"), []string{"200 GET /x host=a body=0"}},
	}
}

// exchange sends bytes and reads as many answers as there are requests in them.
func exchange(address, request string) []string {
	c, err := net.DialTimeout("tcp", address, 10*time.Second)
	if err != nil {
		return []string{err.Error()}
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := c.Write([]byte(request)); err != nil {
		return []string{err.Error()}
	}
	var seen []string
	r := bufio.NewReader(c)
	for range max(1, strings.Count(request, "GET /")) {
		reply, err := http.ReadResponse(r, nil)
		for err == nil && reply.StatusCode == http.StatusContinue {
			reply, err = http.ReadResponse(r, nil)
		}
		if err != nil {
			return append(seen, err.Error())
		}
		body, err := io.ReadAll(reply.Body)
		if err != nil {
			return append(seen, err.Error())
		}
		text := fmt.Sprintf("%d %s", reply.StatusCode, body)
		if long := reply.Header.Get("X-Long"); long != "" {
			text += fmt.Sprintf(" answered long=%d", len(long))
		}
		seen = append(seen, text)
	}
	return seen
}

// playHTTP is what a stranger's HTTP programs do; none of them knows of a mesh.
//
//	mirror ADDRESS NAME      answers its name, and who its sidecar says is calling
//	self ADDRESS NAME URL    is a mirror, calls the URL until it answers, prints that and ends
//	load URL NAME            calls the URL one request after the other until NAME answers steadily, prints who
//	                         answered first, and at last how often each did
func playHTTP(role string, args []string) error {
	client := http.Client{Timeout: 5 * time.Second}
	get := func(url string) (string, error) {
		reply, err := client.Get(url)
		if err != nil {
			return "", err
		}
		body, err := io.ReadAll(reply.Body)
		if err := errors.Join(err, reply.Body.Close()); err != nil {
			return "", err
		}
		if reply.StatusCode != http.StatusOK {
			return "", errors.New(reply.Status)
		}
		return string(body), nil
	}
	if role == "load" {
		const steady = 50 // answers in a row
		counts := map[string]int{}
		for row, end := 0, time.Now().Add(30*time.Second); row < steady && time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
			body, err := get(args[0])
			if err != nil {
				body = "error: " + err.Error()
			}
			who, _, _ := strings.Cut(body, " called")
			if len(counts) == 0 {
				fmt.Println("first:", who)
			}
			counts[who]++
			if row++; who != args[1] {
				row = 0
			}
		}
		return json.NewEncoder(os.Stdout).Encode(counts)
	}
	serve := func() error {
		return http.ListenAndServe(args[0], http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, "%s called by %s", args[1], r.Header.Get("X-Forwarded-Client-Cert"))
		}))
	}
	if role == "mirror" {
		return serve()
	}
	failed := make(chan error, 1)
	go func() { failed <- serve() }()
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		body, err := get(args[2])
		if err == nil {
			fmt.Println(body)
			return nil
		}
		if time.Now().After(deadline) {
			return err
		}
		select {
		case err := <-failed:
			return err
		default:
		}
	}
}

// playDoorman answers copies of requests: who says the word may go on.
func playDoorman(args []string) error {
	return http.ListenAndServe(args[0], http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Word") != "please" {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
}

// playBusy serves one request after the other on port 8000, 0.3 s each, and lets one more connection wait.
func playBusy() error {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return err
	}
	if err := errors.Join(syscall.Bind(fd, &syscall.SockaddrInet4{Port: 8000}), syscall.Listen(fd, 1)); err != nil {
		return err
	}
	for {
		conn, _, err := syscall.Accept(fd)
		if err != nil {
			return err
		}
		// A connection that is kept for later and says nothing keeps nobody else waiting for ever.
		_ = syscall.SetsockoptTimeval(conn, syscall.SOL_SOCKET, syscall.SO_RCVTIMEO, &syscall.Timeval{Sec: 1})
		request := make([]byte, 64<<10)
		if n, err := syscall.Read(conn, request); err == nil && n > 0 {
			time.Sleep(300 * time.Millisecond)
			_, _ = syscall.Write(conn, []byte("HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok")) // the caller may have given up
		}
		_ = syscall.Close(conn)
	}
}
