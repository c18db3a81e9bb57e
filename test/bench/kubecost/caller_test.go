package kubecost

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"
)

// caller is an application that calls one address.
type caller struct {
	b             *testing.B
	from          pod
	address, host string
}

// exchange sends one request, and reads its whole reply.
type exchange func(net.Conn) error

// errLast is the result of an exchange that succeeded, after which the proxy closes the connection.
var errLast = errors.New("the proxy drains the connection")

func (e exchange) on(conn net.Conn) error {
	return errors.Join(conn.SetDeadline(time.Now().Add(time.Minute)), e(conn))
}

// once returns a function that makes an exchange on a new connection.
func (c caller) once(e exchange) func() error {
	return func() error {
		conn, err := c.from.dial("tcp", c.address)
		if err != nil {
			return err
		}
		return errors.Join(e.on(conn), conn.Close())
	}
}

// kept returns a function that makes an exchange on each of some connections at once. They stay open until an exchange fails.
func (c caller) kept(connections int, e exchange) func() error {
	conns := make([]net.Conn, connections)
	use := func(i int) (err error) {
		if conns[i] == nil {
			conn, err := c.from.dial("tcp", c.address)
			if err != nil {
				return err
			}
			c.b.Cleanup(func() { _ = conn.Close() })
			conns[i] = conn
		}
		err = e.on(conns[i])
		if err != nil {
			conns[i] = nil
		}
		if errors.Is(err, errLast) {
			return nil
		}
		return err
	}
	return func() error {
		var all sync.WaitGroup
		errs := make([]error, connections)
		for i := range errs {
			all.Go(func() { errs[i] = use(i) })
		}
		all.Wait()
		return errors.Join(errs...)
	}
}

func (c caller) request(conn net.Conn) error {
	if _, err := fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: %s\r\n\r\n", c.host); err != nil {
		return err
	}
	request, _ := http.NewRequest(http.MethodGet, "http://"+c.host, nil) // for bodyOf's error
	response, err := http.ReadResponse(bufio.NewReader(conn), request)
	_, err = bodyOf(response, err)
	if err == nil && response.Close {
		return errLast
	}
	return err
}

func download(kind byte) exchange {
	reply := make([]byte, replyBytes(kind))
	return func(conn net.Conn) error {
		if _, err := conn.Write(append([]byte{kind}, make([]byte, requestBytes-1)...)); err != nil {
			return err
		}
		_, err := io.ReadFull(conn, reply)
		return err
	}
}
