//go:build integration

package federation

import (
	"io"
	"net"
	"sync"
	"testing"
)

// door is a way to a cluster that can be shut: what comes in goes on to the address behind it.
type door struct {
	listener net.Listener
	behind   string

	mu   sync.Mutex // guards what follows
	shut bool
	open []net.Conn
}

func newDoor(t *testing.T, behind string) *door {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	d := &door{listener: l, behind: behind}
	t.Cleanup(func() { l.Close(); d.set(true) })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go d.pass(conn)
		}
	}()
	return d
}

func (d *door) address() string { return d.listener.Addr().String() }

// set shuts or opens the door. What is open ends.
func (d *door) set(shut bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.shut = shut
	for _, c := range d.open {
		c.Close()
	}
	d.open = nil
}

func (d *door) pass(in net.Conn) {
	defer in.Close()
	out, err := net.Dial("tcp", d.behind)
	if err != nil {
		return
	}
	defer out.Close()
	d.mu.Lock()
	shut := d.shut
	if !shut {
		d.open = append(d.open, in, out)
	}
	d.mu.Unlock()
	if shut {
		return
	}
	go func() {
		_, _ = io.Copy(out, in)
		out.Close()
	}()
	_, _ = io.Copy(in, out)
}
