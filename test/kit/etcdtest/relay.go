package etcdtest

import (
	"context"
	"io"
	"net"
	"sync"
)

// relay forwards TCP connections from one address to another. stop closes the listener and every connection, which etcd
// itself does only after waiting seconds for its watches to end.
func relay(from, to string) (stop func(), err error) {
	listener, err := net.Listen("tcp", from)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	forward := func(client net.Conn) {
		defer client.Close()
		server, err := net.Dial("tcp", to)
		if err != nil {
			return
		}
		defer server.Close()
		open, closed := context.WithCancel(ctx)
		defer closed()
		all.Go(func() { _, _ = io.Copy(server, client); closed() })
		all.Go(func() { _, _ = io.Copy(client, server); closed() })
		<-open.Done()
	}
	all.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			all.Go(func() { forward(client) })
		}
	})
	return func() { _ = listener.Close(); cancel(); all.Wait() }, nil
}
