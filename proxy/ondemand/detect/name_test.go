package detect

import (
	"bufio"
	"bytes"
	"strings"
	"testing"
	"testing/iotest"

	"golang.org/x/net/http2"
)

func TestFirstRequestNamesItsHost(t *testing.T) {
	for head, want := range map[string]Opening{
		"|GET /%zz HTTP/1.1|X: y|HOST: Menu:80 ||":       {Name: "menu:80", Ordinary: true},
		"GET / HTTP/1.1|Host: menu|Upgrade: WebSocket||": {Name: "menu", Ordinary: true},
		"GET / HTTP/1.1|Host: menu|Upgrade: SPDY/3.1||":  {Name: "menu"},
		"GET / HTTP/1.0||Host: body||":                   {},
		"GET http://menu/ HTTP/1.1|Host: menu||":         {},
		"CONNECT menu:443 HTTP/1.1|Host: menu||":         {},
	} {
		if got, err := readHTTP1(bufio.NewReader(strings.NewReader(strings.ReplaceAll(head, "|", "\r\n")))); got != want || err != nil {
			t.Errorf("%s: %+v, %v; want %+v", head, got, err, want)
		}
	}
}

func FuzzAuthorityLosesNoByte(f *testing.F) {
	f.Add([]byte("POST / HTTP/1.1\r\nhost: a\r\n\r\nbody"))
	f.Add([]byte(http2.ClientPreface + "\x00\x00\x03\x01\x04\x00\x00\x00\x01\x41\x01a"))
	f.Add(bytes.Repeat([]byte("a"), maxHead+1))
	f.Fuzz(func(t *testing.T, data []byte) {
		rest := bytes.NewReader(data)
		_, read, err := Authority(iotest.HalfReader(rest), nil)
		if taken := data[:len(data)-rest.Len()]; len(taken) > maxHead || err == nil && !bytes.Equal(read, taken) {
			t.Errorf("read %d bytes, and returned %d", len(taken), len(read))
		}
	})
}
