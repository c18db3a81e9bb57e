// Package dns answers the names of the mesh in a workload's pod, and asks others about the rest.
//
// Queries to the pod's DNS servers are redirected here; on plain machines, queries to any server. What the table holds is answered
// from it, short names relative to the workload's namespace; no name below cluster.local or clusterset.local is ever
// asked of anyone else. The decisions are pure (table.go); Server moves bytes.
//
// As long as no table was set every answer is SERVFAIL: "no such name" would be believed, and kept.
package dns

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	wire "github.com/miekg/dns"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/untrusted"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/proxy/dns/external"
)

// Defaults and bounds.
const (
	DefaultAddress         = "127.0.0.1:15053"
	DefaultUpstreamTimeout = 2 * time.Second
	DefaultMaxForwards     = 256
	lastWait               = 3 * time.Second  // more for the last upstream, which makes a resolver's usual 5 s
	maxConnections         = 128              // over TCP, at once; further ones wait in the kernel's backlog
	idleTimeout            = 10 * time.Second // of a TCP connection (RFC 7766, section 6.2.3)
	acceptPause            = 50 * time.Millisecond
	portAttempts           = 16 // to find a port that is free for UDP and TCP, where Config.Address has port 0
)

// Config says where to answer and whom to ask.
type Config struct {
	// Address is answered over UDP and TCP. "": DefaultAddress.
	Address string
	// Namespace is what short names are relative to.
	Namespace string
	// Kubernetes says that names below cluster.local are the cluster's own to answer: Upstreams are asked for them.
	Kubernetes bool
	// ClusterDomain is the DNS domain of the Kubernetes cluster. No wildcard covers a name below it.
	ClusterDomain string
	// Search is the search list of the clients. A wildcard that covers one of its domains does not end their search.
	Search []string
	// Upstreams are asked, in order, about names that are not the mesh's; IP:port each. None: such names do not exist.
	Upstreams []netip.AddrPort
	// UpstreamTimeout bounds one question to one upstream; over UDP, the last one is then asked again and gets 3 s more. 0: DefaultUpstreamTimeout.
	UpstreamTimeout time.Duration
	// Mark is put on the sockets to upstreams (SO_MARK), so that they are not redirected to this server. It needs
	// CAP_NET_ADMIN. 0: none.
	Mark uint32
	// MaxForwards bounds the questions to upstreams under way at once; those beyond it get SERVFAIL at once, so that
	// an upstream that hangs cannot keep the mesh's own names from being answered. 0: DefaultMaxForwards.
	MaxForwards int
	// NoLoopback removes the addresses that lead to this host from the upstreams' answers.
	NoLoopback bool
	// IPStack decides the form of virtual IPs. If it has IPv6, the server also listens on ::1, where queries over IPv6 are redirected.
	IPStack ipstack.Stack
	// Log is told what an operator acts on; nil discards.
	Log *slog.Logger
}

func (c *Config) zones() []string {
	if c.Kubernetes {
		return []string{clusterSetZone}
	}
	return ownZones
}

// SystemServers are those of a file as resolv.conf(5) has it, IPv4 and IPv6.
func SystemServers(file string) ([]string, error) {
	config, err := wire.ClientConfigFromFile(file)
	if err != nil {
		return nil, fmt.Errorf("find the system's DNS servers: %w", err)
	}
	return config.Servers, nil
}

// Server answers for one pod.
type Server struct {
	config   Config
	table    atomic.Pointer[table]
	loader   atomic.Pointer[Loader]
	external atomic.Pointer[external.Hosts]
	replaced atomic.Pointer[[]netip.AddrPort] // see SetUpstreams
	waiting  *semaphore.Weighted              // counts up to maxWaiting
	hasRoute func(netip.Addr) bool
	forwards chan struct{} // a place for each question to upstreams under way

	// Listen sets both. The first of each is at Config.Address.
	packets   []*net.UDPConn
	listeners []net.Listener
}

// New builds a server; it opens nothing.
func New(config Config) (*Server, error) {
	if config.Address == "" {
		config.Address = DefaultAddress
	}
	if config.UpstreamTimeout == 0 {
		config.UpstreamTimeout = DefaultUpstreamTimeout
	}
	if config.MaxForwards == 0 {
		config.MaxForwards = DefaultMaxForwards
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	if _, err := netip.ParseAddrPort(config.Address); err != nil {
		return nil, fmt.Errorf("dns server: address %q: want IP:port: %w", config.Address, err)
	}
	if config.MaxForwards < 0 || config.UpstreamTimeout < 0 {
		return nil, fmt.Errorf("dns server: forward limit %d and timeout %s must not be negative", config.MaxForwards, config.UpstreamTimeout)
	}
	for _, upstream := range config.Upstreams {
		if !upstream.IsValid() || upstream.Port() == 0 {
			return nil, fmt.Errorf("dns server: upstream %q: want IP:port", upstream)
		}
	}
	return &Server{
		config: config, waiting: semaphore.NewWeighted(maxWaiting), forwards: make(chan struct{}, config.MaxForwards), hasRoute: hasRoute,
	}, nil
}

// SetTable replaces what is answered, at once and as a whole: full names, with or without the final dot and in any
// case, and their addresses. The map is copied. It may be called at any time, by anyone.
func (s *Server) SetTable(addresses map[string]netip.Addr) { s.SetRecords(addresses, Records{}) }

// SetRecords is [Server.SetTable] for a table that also has names with several addresses, and SRV records.
func (s *Server) SetRecords(addresses map[string]netip.Addr, records Records) {
	t, unusable := newTable(s.config.Namespace, s.config.zones(), addresses, records)
	t.show(s.config.IPStack)
	if s.config.ClusterDomain != "" {
		t.cluster = wire.CanonicalName(s.config.ClusterDomain)
	}
	if len(unusable) > 0 {
		s.config.Log.Warn("ignoring unusable DNS names", "names", unusable)
	}
	s.table.Store(t)
}

// SetUpstreams replaces Config.Upstreams. It may be called at any time. The caller must not change the slice afterwards.
func (s *Server) SetUpstreams(upstreams []netip.AddrPort) { s.replaced.Store(&upstreams) }

func (s *Server) upstreams() []netip.AddrPort {
	if replaced := s.replaced.Load(); replaced != nil {
		return *replaced
	}
	return s.config.Upstreams
}

// Table is a copy of what is answered, by lower-case name with the final dot; nil if there is none yet. It omits [Records].
func (s *Server) Table() map[string]netip.Addr { return s.table.Load().addresses() }

// Listen opens the sockets, so that a caller may send traffic here only when it will be answered: questions wait in
// them for Run. It must be called at most once, and Run called after it, which closes them.
func (s *Server) Listen() error {
	address, err := netip.ParseAddrPort(s.config.Address)
	if err != nil {
		return fmt.Errorf("dns server: %w", err)
	}
	for range portAttempts {
		err = s.listen(address)
		if err == nil && s.config.IPStack.HasIPv6() {
			err = s.listen(netip.AddrPortFrom(netip.IPv6Loopback(), s.Addr().Port()))
		}
		if err == nil {
			return nil
		}
		s.closeSockets()
		s.listeners, s.packets = nil, nil
		if address.Port() != 0 {
			break
		}
	}
	err = fmt.Errorf("dns server: %w", err)
	if errors.Is(err, syscall.EADDRINUSE) {
		err = hint.Wrapf(err, "another proxy or DNS server uses %s in this network namespace; stop it first", s.config.Address)
	}
	return err
}

// listen opens one port for TCP and UDP.
func (s *Server) listen(address netip.AddrPort) error {
	listener, err := net.Listen("tcp", address.String())
	if err != nil {
		return err
	}
	s.listeners = append(s.listeners, listener)
	packets, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(address.Addr(), s.Addr().Port())))
	if err == nil {
		s.packets = append(s.packets, packets)
	}
	return err
}

func (s *Server) closeSockets() {
	for _, packets := range s.packets {
		_ = packets.Close()
	}
	for _, listener := range s.listeners {
		_ = listener.Close()
	}
}

// Addr is where Listen listens.
func (s *Server) Addr() netip.AddrPort {
	tcp, ok := s.listeners[0].Addr().(*net.TCPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	return tcp.AddrPort()
}

// Run answers until ctx ends, and returns nil then; an error is a socket that failed. It calls Listen if nobody has.
func (s *Server) Run(ctx context.Context) error {
	if s.listeners == nil {
		if err := s.Listen(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer s.closeSockets() // the port is free when Run returns
	defer context.AfterFunc(ctx, s.closeSockets)()
	var serving errgroup.Group
	for i := range s.listeners {
		serving.Go(func() error { defer cancel(); return s.serveUDP(ctx, s.packets[i]) })
		serving.Go(func() error { defer cancel(); return s.serveTCP(ctx, s.listeners[i]) })
	}
	return serving.Wait()
}

// serveUDP answers packets in order; only those that wait for an upstream or for a host leave the line.
func (s *Server) serveUDP(ctx context.Context, packets *net.UDPConn) error {
	var waiting sync.WaitGroup
	defer waiting.Wait()
	packet := make([]byte, wire.MaxMsgSize)
	for {
		n, from, err := packets.ReadFromUDPAddrPort(packet)
		if ctx.Err() != nil {
			return nil
		}
		if errors.Is(err, net.ErrClosed) {
			return fmt.Errorf("dns server: read a packet: %w", err)
		}
		if err != nil {
			continue // what the kernel reports of an earlier answer that nobody took
		}
		query, err := unpack(packet[:n])
		if err != nil {
			continue // malformed: an answer could only help who forged it
		}
		send := func(reply *wire.Msg) {
			if bytes := pack(reply, query, true); bytes != nil && reply.Response { // see forward
				_, _ = packets.WriteToUDPAddrPort(bytes, from) // UDP may lose it, the client asks again
			}
		}
		if reply, later := s.respond(query, true); later != nil {
			waiting.Go(func() { send(later(ctx)) })
		} else if reply != nil {
			send(reply)
		}
	}
}

// serveTCP answers connections, each one's questions in order.
func (s *Server) serveTCP(ctx context.Context, listener net.Listener) error {
	var connections sync.WaitGroup
	defer connections.Wait()
	places := make(chan struct{}, maxConnections)
	for {
		select {
		case places <- struct{}{}:
		case <-ctx.Done():
			return nil
		}
		conn, err := listener.Accept()
		switch {
		case ctx.Err() != nil:
			if err == nil {
				_ = conn.Close()
			}
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("dns server: accept: %w", err)
		case err != nil: // out of descriptors: connections that end give some back
			<-places
			timer := time.NewTimer(acceptPause)
			select {
			case <-timer.C:
			case <-ctx.Done():
				timer.Stop()
			}
			continue
		}
		connections.Go(func() {
			defer func() { <-places }()
			s.serveConn(ctx, conn)
		})
	}
}

// serveConn answers one connection and closes it: at ctx's end, when it is idle, and at the first malformed message,
// after which nobody knows where the next one begins.
func (s *Server) serveConn(ctx context.Context, conn net.Conn) {
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer func() {
		stop()
		_ = conn.Close()
	}()
	for {
		if conn.SetDeadline(time.Now().Add(idleTimeout)) != nil {
			return
		}
		query, err := readMessage(conn)
		if err != nil {
			return
		}
		reply, later := s.respond(query, false)
		if later != nil {
			reply = later(ctx)
		}
		if reply == nil {
			return
		}
		bytes := pack(reply, query, false)
		if bytes == nil || conn.SetDeadline(time.Now().Add(idleTimeout)) != nil {
			return
		}
		if _, err := conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(bytes))), bytes...)); err != nil {
			return
		}
	}
}

// readMessage reads one message with its length (RFC 1035, section 4.2.2).
func readMessage(r io.Reader) (*wire.Msg, error) {
	framed := untrusted.From("DNS over TCP", r, 2+wire.MaxMsgSize)
	bytes := framed.Frame("message", wire.MaxMsgSize)
	if err := framed.Err(); err != nil {
		return nil, err
	}
	return unpack(bytes)
}

// unpack decodes a message. A fault of the library costs that message.
func unpack(bytes []byte) (message *wire.Msg, err error) {
	defer untrusted.Guard(nil, "DNS message", "", &err)
	message = new(wire.Msg)
	return message, message.Unpack(bytes)
}

// pack fits a reply to its transport and encodes it; nil if that is impossible.
func pack(reply, query *wire.Msg, udp bool) []byte {
	fit(reply, query, udp)
	bytes, err := reply.Pack()
	if err != nil {
		return nil
	}
	return bytes
}

// place takes a place for a question to upstreams, if one is free; release gives it back.
func (s *Server) place() (free bool, release func()) {
	select {
	case s.forwards <- struct{}{}:
		return true, func() { <-s.forwards }
	default:
		return false, nil
	}
}

// forward asks the upstreams in order and returns the first usable response, under the query's id. Like glibc, it moves on
// after SERVFAIL, REFUSED and NOTIMP. If all fail it returns the last such response, or fallback as SERVFAIL.
// After silence over UDP that has no Response flag, so it is not sent: clients retry after silence, but not after an error.
func (s *Server) forward(ctx context.Context, query, fallback *wire.Msg, udp bool) *wire.Msg {
	client := &wire.Client{Net: "tcp", Timeout: s.config.UpstreamTimeout, Dialer: s.dialer()}
	if udp {
		client.Net, client.UDPSize = "udp", maxUDP
	}
	question := query.Copy()
	question.Id = wire.Id() // not the client's: whoever can see that one must not be able to forge the answer
	last := withCode(fallback, wire.RcodeServerFailure)
	upstreams := s.upstreams()
	for i, upstream := range upstreams {
		if udp && i == len(upstreams)-1 {
			client.Timeout += lastWait
		}
		reply, err := ask(ctx, client, question, upstream.String(), s.config.UpstreamTimeout)
		if err != nil {
			if late, ok := errors.AsType[net.Error](err); udp && last == fallback && (ok && late.Timeout() || errors.Is(err, net.ErrClosed)) {
				last.Response = false
			}
			s.config.Log.Debug("upstream DNS server is not responding", "upstream", upstream, "err", err)
			continue
		}
		reply.Id, reply.Compress = query.Id, true
		// A client would use additional addresses, such as those of SRV targets, without the rules of their ServiceEntry.
		reply.Extra = slices.DeleteFunc(reply.Extra, func(r wire.RR) bool {
			return isAddress(r) && s.table.Load().isEntry(wire.CanonicalName(r.Header().Name))
		})
		if s.config.NoLoopback {
			reply.Answer = slices.DeleteFunc(reply.Answer, leadsToLoopback)
		}
		switch reply.Rcode {
		case wire.RcodeServerFailure, wire.RcodeRefused, wire.RcodeNotImplemented:
			last = reply
		default:
			return reply
		}
	}
	return last
}

// leadsToLoopback includes the unspecified address, which Linux connects to loopback, and mapped addresses.
func leadsToLoopback(r wire.RR) bool { return ipstack.IsOwn(addressIn(r)) }

// ask puts question to one upstream, for at most the client's timeout and not beyond ctx. A longer timeout than repeatAfter
// repeats the question once, and accepts the response to either.
func ask(ctx context.Context, client *wire.Client, question *wire.Msg, upstream string, repeatAfter time.Duration) (*wire.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, client.Timeout)
	defer cancel()
	conn, err := client.DialContext(ctx, upstream)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer func() {
		stop()
		_ = conn.Close()
	}()
	if packet, err := question.Pack(); err == nil && client.Timeout > repeatAfter {
		defer time.AfterFunc(repeatAfter, func() { _, _ = conn.Conn.Write(packet) }).Stop() // the read reports a failure
	}
	reply, _, err := client.ExchangeWithConnContext(ctx, question, conn)
	if err == nil && !sameQuestion(reply, question) {
		err = errors.New("the response does not match the query")
	}
	return reply, err
}

// sameQuestion tells whether reply answers question: a packet with a guessed id alone does not.
func sameQuestion(reply, question *wire.Msg) bool {
	if !reply.Response || len(reply.Question) != 1 {
		return false
	}
	got, want := reply.Question[0], question.Question[0]
	return got.Qtype == want.Qtype && got.Qclass == want.Qclass && wire.CanonicalName(got.Name) == wire.CanonicalName(want.Name)
}

// dialer makes the sockets to upstreams.
func (s *Server) dialer() *net.Dialer {
	return &net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		if s.config.Mark == 0 {
			return nil
		}
		var failed error
		err := raw.Control(func(fd uintptr) {
			failed = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, int(s.config.Mark))
		})
		return errors.Join(err, failed)
	}}
}
