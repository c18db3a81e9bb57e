//go:build long

package e2e

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/websocket"
)

// feed is an open WebSocket of playWebSocket.
type feed struct {
	conn net.Conn
	ws   *websocket.Conn
}

func openFeed(conn net.Conn, host, path string) (feed, error) {
	config, err := websocket.NewConfig("ws://"+host+path, "http://"+host)
	if err = errors.Join(err, conn.SetDeadline(time.Now().Add(2*time.Minute)), conn.(*net.TCPConn).SetReadBuffer(128<<10)); err != nil {
		return feed{}, err
	}
	ws, err := websocket.NewClient(config, conn)
	return feed{conn, ws}, err
}

// read requests some bytes and reads them slowly. It fails unless all of them and then the server's close arrive.
func (f feed) read(size int) error {
	defer f.conn.Close()
	err := f.readMessages(size)
	if err == nil {
		_, _ = io.Copy(io.Discard, f.conn) // the proxies have seen the server's close when this ends
	}
	return err
}

// readMessages returns at the server's close frame, or at the end of the connection.
func (f feed) readMessages(size int) error {
	if err := websocket.JSON.Send(f.ws, size); err != nil {
		return err
	}
	for got, message := 0, make([]byte, messageBytes); got < size; got += len(message) {
		if _, err := io.ReadFull(f.ws, message); err != nil {
			return fmt.Errorf("after %d of %d bytes: %w", got, size, err)
		}
		time.Sleep(2 * time.Millisecond)
	}
	if _, err := f.ws.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		return fmt.Errorf("after the last message: %w", err)
	}
	return nil
}

// readFeeds opens all WebSockets before it reads any, so that no successful handshake comes between their closes.
func readFeeds(t *testing.T, host string, size int, dial func() (net.Conn, error)) {
	var feeds [3]feed
	for i := range feeds {
		conn, err := dial()
		if err == nil {
			feeds[i], err = openFeed(conn, host, "/")
		}
		if err != nil {
			t.Fatalf("open a WebSocket for %d bytes: %v", size, err)
		}
	}
	var users sync.WaitGroup
	for _, f := range feeds {
		users.Go(func() {
			if err := f.read(size); err != nil {
				t.Errorf("a WebSocket of %d bytes: %v", size, err)
			}
		})
	}
	users.Wait()
}

// strictOutliers would eject every endpoint for an hour if two closes counted as failures.
const strictOutliers = "outlierDetection: {consecutive5xxErrors: 2, baseEjectionTime: 1h, maxEjectionPercent: 100}"

// dedicatedPool gives each WebSocket its own connection between proxies.
const dedicatedPool = "connectionPool: {http: {h2UpgradePolicy: DO_NOT_UPGRADE}}"

func webSocketObjects() (west, east string) {
	object := func(kind, name, spec string) string {
		const format = "---\n{apiVersion: networking.istio.io/v1, kind: %s, metadata: {name: %s, namespace: shop}, spec: %s}\n"
		return fmt.Sprintf(format, kind, name, spec)
	}
	rule := func(name, host, rest string) string {
		const spec = "{host: %q, exportTo: [., isthmus-system], trafficPolicy: {%s, %s}%s}"
		return object("DestinationRule", name, fmt.Sprintf(spec, host, strictOutliers, dedicatedPool, rest))
	}
	const declared = "{name: http, port: 8000}"
	west = exportedService("feed", declared) + exportedService("split", declared) + exportedService("undeclared", "{port: 8001}") +
		rule("feed", "feed", "")
	east = rule("feed", "feed"+domain, "") + rule("undeclared", "undeclared"+domain, "") +
		rule("split", "split"+domain, ", subsets: [{name: all, labels: {topology.istio.io/cluster: west}}]") +
		object("VirtualService", "split", fmt.Sprintf("{hosts: [split%[1]s], http: [{retries: {attempts: 0}, route: ["+
			"{weight: 50, destination: {host: split%[1]s, subset: all}}, {weight: 50, destination: {host: feed%[1]s}}]}]}", domain))
	for name, entry := range map[string]string{
		"named.outside.example": "resolution: DNS",
		"*.any.example":         "resolution: DYNAMIC_DNS",
	} {
		id := strings.Trim(name, "*.")
		east += rule(id, name, "") + object("ServiceEntry", id,
			fmt.Sprintf("{hosts: [%q], ports: [{number: 80, name: http, targetPort: %d}], %s}", name, outsideWeb, entry))
	}
	return west, east
}

// TestWebSockets lets servers close right after their last message, on every kind of path. Slow clients must get all messages,
// and the server must stay in use. The first WebSocket of each path finds no control plane. All have dedicated connections.
func TestWebSockets(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "2", "--no-app", "--dns-upstream", fmt.Sprintf("%s:%d", outsideAddress, outsideNames))
	d.machine(t, "east", "websocket", "outside", fmt.Sprintf("%s:%d", outsideAddress, outsideWeb))
	west, east := webSocketObjects()
	d.apply(t, "west", west)
	d.apply(t, "east", east)
	servers := d.workload(t, "west", "websocket", "--name", "servers", "-n", "shop", "--label", "app=servers", "--drain", "1s",
		"--", program(t), "west", ":8000", ":8001")
	clients := d.clientPods(t, "west", "east")
	servers.says(t, "ready")
	ingress := d.expose(t, "feed"+domain)
	paths := []struct{ name, from, address, server string }{
		{"one cluster", "west", "feed.shop.svc.cluster.local:8000", "west"},
		{"two clusters", "east", "feed" + domain + ":8000", "west"},
		{"a split with a subset and no retries", "east", "split" + domain + ":8000", "west"},
		{"an undeclared port", "east", "undeclared" + domain + ":8001", "west"},
		{"an external name", "east", "named.outside.example:80", "outside"},
		{"an external wildcard", "east", "one.any.example:80", "outside"},
		{"the ingress gateway", "", ingress, "west"},
	}
	dial := func(t *testing.T, from, address string) (net.Conn, error) {
		if from == "" {
			return net.Dial("tcp", address)
		}
		return clients[from].dial(t, address)
	}
	get := func(t *testing.T, from, address string) (string, error) {
		conn, err := dial(t, from, address)
		if err != nil {
			return "", err
		}
		defer conn.Close()
		if _, err := fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", address); err != nil {
			return "", err
		}
		response, err := io.ReadAll(conn)
		_, body, _ := strings.Cut(string(response), "\r\n\r\n")
		return body, err
	}
	for _, p := range paths {
		eventuallyReturns(t, p.server, func() (string, error) { return get(t, p.from, p.address) })
	}
	d.fault(t, "kill", "east/controlplane")
	d.fault(t, "kill", "west/controlplane")
	for _, p := range paths {
		t.Run(p.name, func(t *testing.T) {
			for _, size := range []int{feedBytes, messageBytes} {
				readFeeds(t, p.address, size, func() (net.Conn, error) { return dial(t, p.from, p.address) })
			}
			if got, err := get(t, p.from, p.address); got != p.server || err != nil {
				t.Errorf("the next request got %q (error: %v), want %q", got, err, p.server)
			}
		})
	}
}

// TestSharedWebSocketsDeliverTheirLastMessages needs root, because a kernel may not let a user namespace hide every FIN.
func TestSharedWebSocketsDeliverTheirLastMessages(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "2", "--no-app")
	d.apply(t, "west", exportedService("feed", "{name: http, port: 8000}"))
	servers := d.workload(t, "west", "websocket", "--name", "servers", "-n", "shop", "--label", "app=servers", "--drain", "1s",
		"--", program(t), "west", ":8000")
	clients := d.clientPods(t, "west", "east")
	servers.says(t, "ready")
	const closeFrame = "\x88\x80mask"
	// promptly is less than a sidecar hides a FIN.
	const promptly = 30 * time.Second
	var users sync.WaitGroup
	defer users.Wait()
	for cluster, client := range clients {
		address := client.host("feed") + ":8000"
		eventuallyReturns(t, "west", func() (string, error) { return client.curl(t, "http://"+address) })
		for _, c := range []struct {
			name, path string
			size       int
			reply      string
			endsWithin time.Duration
		}{
			{"a long feed", closingPath, feedBytes, closeFrame, promptly},
			{"a feed that fits into the buffers", closingPath, feedBytes / 4, closeFrame, promptly},
			{"a client that sends no close frame", closingPath, feedBytes, "", 3 * promptly},
			{"a server that sends no close frame, as at a crash", "/", messageBytes, "", promptly},
		} {
			conn, err := client.dial(t, address)
			if err != nil {
				t.Fatal(err)
			}
			f, err := openFeed(conn, address, c.path)
			if err != nil {
				t.Fatal(err)
			}
			users.Go(func() {
				err := errors.Join(conn.SetDeadline(time.Now().Add(c.endsWithin)), f.readMessages(c.size))
				if err == nil {
					_, err = io.WriteString(conn, c.reply)
				}
				if err == nil {
					_, err = io.Copy(io.Discard, conn)
				}
				if err != nil {
					t.Errorf("from %s, %s: %v", cluster, c.name, err)
				}
			})
		}
	}
}
