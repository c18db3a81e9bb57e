package e2e

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/net/websocket"
)

// The programs that the test binary plays; see TestMain.

// playSpin uses up one processor until its input ends.
func playSpin() error {
	var ended atomic.Bool
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		ended.Store(true)
	}()
	for !ended.Load() {
	}
	return nil
}

// playFlood holds args[2] half-open connections to args[0] for 12 s: TCP, the first flight of a handshake for server name
// args[1], and then nothing. What the other side closes is opened again, until 6 s have passed. It prints how many it
// had at first, and when the last was gone. With args[3] above 0 it uses that many loopback addresses as sources.
func playFlood(args []string) error {
	size, err := strconv.Atoi(args[2])
	if err != nil {
		return err
	}
	sources, err := strconv.Atoi(args[3])
	if err != nil {
		return err
	}
	hello, err := firstFlight(args[1])
	if err != nil {
		return err
	}
	start := time.Now()
	conns := make([]net.Conn, size)
	buffer := make([]byte, 16<<10)
	for round := 0; time.Since(start) < 12*time.Second; round++ {
		left := 0
		for i, c := range conns {
			if c != nil && !open(c, buffer) {
				_ = c.Close()
				conns[i] = nil
			}
			if conns[i] == nil && time.Since(start) < 6*time.Second {
				dialer := net.Dialer{Timeout: time.Second}
				if sources > 0 {
					dialer.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(1+i%sources))}
				}
				if c, err := dialer.Dial("tcp", args[0]); err == nil {
					_, _ = c.Write(hello)
					conns[i] = c
				}
			}
			if conns[i] != nil {
				left++
			}
		}
		if round == 0 {
			fmt.Println("flooding", left)
		}
		if left == 0 {
			fmt.Printf("all gone after %.1f s\n", time.Since(start).Seconds())
			return nil
		}
		time.Sleep(200 * time.Millisecond) // a stranger's pace: 5 rounds a second
	}
	return errors.New("connections stay")
}

// open tells whether the other side has closed a connection, reading what it sent.
func open(c net.Conn, buffer []byte) bool {
	_ = c.SetReadDeadline(time.Now().Add(50 * time.Microsecond))
	_, err := c.Read(buffer)
	return err == nil || errors.Is(err, os.ErrDeadlineExceeded)
}

// firstFlight is the ClientHello that a sidecar's HTTP client would send.
func firstFlight(sni string) ([]byte, error) {
	client, server := net.Pipe()
	go func() {
		c := tls.Client(client, &tls.Config{ServerName: sni, MinVersion: tls.VersionTLS13, NextProtos: []string{"h2"}})
		_ = c.Handshake() // ends with the pipe
	}()
	defer func() { _ = client.Close(); _ = server.Close() }()
	r := bufio.NewReaderSize(server, 16<<10)
	head, err := r.Peek(5) // RFC 8446 §5.1: type, version, length
	if err != nil {
		return nil, err
	}
	flight := make([]byte, 5+int(head[3])<<8+int(head[4]))
	_, err = io.ReadFull(r, flight)
	return flight, err
}

// playIncidentServer serves port 8080. /ready always succeeds, and /stop closes the port. For other paths, args select:
//
//	fail               respond with 500
//	delay DURATION     respond after that time
//	relay TIMEOUT URL  call the URL, and respond with 500 unless that succeeds in time
func playIncidentServer(args []string) error {
	var wait time.Duration
	listener, err := net.Listen("tcp", ":8080")
	if err == nil && len(args) > 1 {
		wait, err = time.ParseDuration(args[1])
	}
	if err != nil {
		return err
	}
	if _, err := os.Stdout.WriteString("listening\n"); err != nil {
		return err
	}
	err = http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/ready":
		case r.URL.Path == "/stop":
			w.Header().Set("Connection", "close")
			_ = listener.Close() // fails only if it is closed already
		case args[0] == "delay":
			select {
			case <-time.After(wait):
			case <-r.Context().Done():
			}
		case args[0] == "fail" || !succeedsWithin(wait, args[2]):
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	if errors.Is(err, net.ErrClosed) {
		time.Sleep(time.Hour) // the instance stays registered, and fails its health check
	}
	return err
}

// playIncidentClient calls each URL about twice a second until it is stopped.
func playIncidentClient(urls []string) error {
	var callers sync.WaitGroup
	for _, url := range urls {
		callers.Go(func() {
			for range time.Tick(500 * time.Millisecond) {
				succeedsWithin(20*time.Second, url)
			}
		})
	}
	if _, err := os.Stdout.WriteString("calling\n"); err != nil {
		return err
	}
	callers.Wait()
	return nil
}

func succeedsWithin(timeout time.Duration, url string) bool {
	response, err := (&http.Client{Timeout: timeout}).Get(url)
	if err != nil {
		return false
	}
	_, err = io.Copy(io.Discard, response.Body)
	return errors.Join(err, response.Body.Close()) == nil && response.StatusCode == http.StatusOK
}

// playTalk keeps one TCP connection to args[0], says something twice a second and prints how long it lived once it is cut.
func playTalk(args []string) error {
	var c net.Conn
	var r *bufio.Reader
	for deadline := time.Now().Add(30 * time.Second); r == nil; time.Sleep(100 * time.Millisecond) {
		var err error
		if c, err = net.DialTimeout("tcp", args[0], 5*time.Second); err == nil {
			r = bufio.NewReader(c)
			if _, err = r.ReadString('\n'); err != nil { // the server speaks first
				r = nil
			}
		}
		if err != nil && time.Now().After(deadline) {
			return fmt.Errorf("no greeting: %w", err)
		}
	}
	start := time.Now()
	fmt.Println("talking")
	for n := 1; ; n++ {
		_ = c.SetDeadline(time.Now().Add(10 * time.Second))
		_, err := fmt.Fprintf(c, "line %d\n", n)
		if err == nil {
			_, err = r.ReadString('\n')
		}
		if err != nil {
			fmt.Printf("cut after %.1f s and %d lines: %v\n", time.Since(start).Seconds(), n, err)
			return nil
		}
		time.Sleep(500 * time.Millisecond)
	}
}

// members are the clusters that one knows, itself included.
func (d *demo) members(t *testing.T, cluster string) []string {
	t.Helper()
	states := d.states(t, cluster)
	maps.DeleteFunc(states, func(_, state string) bool { return state == "left" })
	return slices.Collect(maps.Keys(states))
}

// playSteady sends 20 POSTs a second to a URL, whether or not earlier ones have completed, and prints each failure.
func playSteady(url string) error {
	fmt.Println("calling")
	client := &http.Client{Timeout: 10 * time.Second}
	for due := range time.Tick(50 * time.Millisecond) {
		go func() {
			response, err := client.Post(url, "text/plain", nil)
			if err != nil {
				fmt.Println(due.Format(time.StampMilli), err)
				return
			}
			_ = response.Body.Close()
			if response.StatusCode != http.StatusOK {
				fmt.Println(due.Format(time.StampMilli), response.Status)
			}
		}()
	}
	return nil
}

// roleEnv makes this test binary play another program: what a stranger would bring.
const roleEnv = "ISTHMUS_E2E_ROLE"

const (
	// feedBytes is more than a slow client has read when the server's close reaches its proxy.
	feedBytes    = 6 << 20
	messageBytes = 16 << 10
	closingPath  = "/closing"
)

// playWebSocket serves HTTP at some addresses. A WebSocket gets as many bytes as its first message says, and the server
// closes it without waiting for the client, with a close frame only at closingPath. Outside the mesh, it also runs the name
// server of playOutside.
func playWebSocket(name string, addresses []string) error {
	send := websocket.Handler(func(ws *websocket.Conn) {
		ws.PayloadType = websocket.BinaryFrame
		var size int
		_ = websocket.JSON.Receive(ws, &size) // after an error, it sends nothing
		for message := make([]byte, messageBytes); size > 0; size -= len(message) {
			_, _ = ws.Write(message) // the client counts what arrives
		}
		if ws.Request().URL.Path == closingPath {
			_ = ws.Close()
		}
	})
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" {
			send.ServeHTTP(w, r)
			return
		}
		_, _ = io.WriteString(w, name)
	})
	failed := make(chan error)
	for _, address := range addresses {
		l, err := net.Listen("tcp", address)
		if err != nil {
			return err
		}
		go func() { failed <- http.Serve(l, handler) }()
	}
	if name == "outside" {
		go func() {
			failed <- dns.ListenAndServe(fmt.Sprintf("%s:%d", outsideAddress, outsideNames), "udp", dns.HandlerFunc(serveOutsideDNS))
		}()
	}
	fmt.Println("ready")
	return <-failed
}
