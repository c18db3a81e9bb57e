package hostrun

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	wire "github.com/miekg/dns"

	"isthmus.dev/isthmus/internal/netns"
)

const (
	// dnsRelay is the sidecar's upstream DNS server, in the pod. The host's servers may be on its loopback interface or on IPv6.
	dnsRelay   = "127.0.0.1:15055"
	resolvConf = "/etc/resolv.conf"
	// dnsStagger is how long a server has to respond before the next one is also asked. The sidecar waits for 2 s in total.
	dnsStagger = 500 * time.Millisecond
	dnsTimeout = 3 * time.Second
)

// hostResolvers returns the host's present DNS servers. Without any, resolv.conf(5) specifies the local one.
func hostResolvers() []string {
	config, err := wire.ClientConfigFromFile(resolvConf)
	if err != nil || len(config.Servers) == 0 {
		return []string{"127.0.0.1:53"}
	}
	var servers []string
	for _, s := range config.Servers {
		servers = append(servers, net.JoinHostPort(s, config.Port))
	}
	return servers
}

// relayDNS passes the queries that reach dnsRelay in the pod to the host's servers.
func (s *servers) relayDNS(pod *netns.Namespace, dialer *net.Dialer, resolvers func() []string) error {
	var udp, tcp wire.Server
	err := pod.Do(func() (err error) {
		if udp.PacketConn, err = net.ListenPacket("udp4", dnsRelay); err != nil {
			return err
		}
		if tcp.Listener, err = net.Listen("tcp4", dnsRelay); err != nil {
			udp.PacketConn.Close()
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("serve DNS for the workload: %w", err)
	}
	s.start(func(ctx context.Context) {
		for network, server := range map[string]*wire.Server{"udp": &udp, "tcp": &tcp} {
			client := &wire.Client{Net: network, Dialer: dialer, Timeout: dnsTimeout}
			server.UDPSize = wire.DefaultMsgSize
			server.Handler = wire.HandlerFunc(func(w wire.ResponseWriter, query *wire.Msg) {
				response, err := exchange(ctx, client, query, resolvers())
				if err != nil {
					response = new(wire.Msg).SetRcode(query, wire.RcodeServerFailure)
				}
				response.Compress = true // or it may no longer fit the size that the client asked for
				_ = w.WriteMsg(response) // the sidecar may have given up
			})
			s.running.Go(func() { _ = server.ActivateAndServe() }) // it fails when its socket is closed
		}
		<-ctx.Done()
		udp.PacketConn.Close()
		tcp.Listener.Close()
	})
	return nil
}

// exchange returns the first response of the servers, which it asks in order.
func exchange(ctx context.Context, client *wire.Client, query *wire.Msg, servers []string) (*wire.Msg, error) {
	responses := make(chan *wire.Msg, len(servers)) // nil for a failure
	for pending := 0; len(servers) > 0 || pending > 0; {
		var next <-chan time.Time
		if len(servers) > 0 {
			go func(query *wire.Msg, server string) { // ends within dnsTimeout
				response, _, err := client.ExchangeContext(ctx, query, server)
				if err != nil || response.Rcode == wire.RcodeServerFailure || response.Rcode == wire.RcodeRefused {
					response = nil
				}
				responses <- response
			}(query.Copy(), servers[0])
			servers, pending, next = servers[1:], pending+1, time.After(dnsStagger)
		}
		select {
		case response := <-responses:
			if pending--; response != nil {
				return response, nil
			}
		case <-next:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return nil, errors.New("no DNS server responded")
}
