// Package reset lets the agent reset single TCP connections of its Envoy, without any capability.
//
// Envoy has no API for that. SOCK_DESTROY needs CAP_NET_ADMIN, and the default seccomp profiles deny pidfd_getfd. So a Lua filter
// makes the system call inside Envoy (reset.lua), behind a Unix socket that is as private as the admin socket.
package reset

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	luav3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/lua/v3"
	routerv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/xds/packed"
)

//go:embed reset.lua
var script string

const (
	name    = "agent_reset"
	timeout = 5 * time.Second
	// maxRequest, in bytes, can list all sockets of a gateway.
	maxRequest = 8 << 20
)

// Socket is the path of the Unix socket.
type Socket string

// Listener returns the listener for Envoy's bootstrap.
func (s Socket) Listener() *listenerv3.Listener {
	lua := &luav3.Lua{DefaultSourceCode: &corev3.DataSource{Specifier: &corev3.DataSource_InlineString{InlineString: script}}}
	manager := &hcmv3.HttpConnectionManager{
		StatPrefix: name, RouteSpecifier: &hcmv3.HttpConnectionManager_RouteConfig{RouteConfig: &routev3.RouteConfiguration{Name: name}},
		HttpFilters: []*hcmv3.HttpFilter{
			{Name: "envoy.filters.http.lua", ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: packed.New(lua)}},
			{Name: "envoy.filters.http.router", ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: packed.New(&routerv3.Router{})}},
		},
	}
	return &listenerv3.Listener{
		Name: name, StatPrefix: name, Address: &corev3.Address{Address: &corev3.Address_Pipe{Pipe: &corev3.Pipe{Path: string(s), Mode: 0o600}}},
		IgnoreGlobalConnLimit: true, BypassOverloadManager: true, PerConnectionBufferLimitBytes: wrapperspb.UInt32(maxRequest),
		FilterChains: []*listenerv3.FilterChain{{Filters: []*listenerv3.Filter{{
			Name: "envoy.filters.network.http_connection_manager", ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: packed.New(manager)},
		}}}},
	}
}

// Target is a connection to reset. Those of other processes are ignored.
type Target struct {
	// Cookie is the kernel's ID of the socket, which it never reuses.
	Cookie uint64
	// Local and Remote select a socket without a Cookie, which only sock_diag reveals.
	Local, Remote netip.AddrPort
	// Silence, if set, spares a socket whose TCP keepalive is off or tolerates a longer silence.
	Silence time.Duration
}

// Reset returns how many of the targets Envoy has reset. Envoy treats each like a connection that its peer has reset.
func (s Socket) Reset(ctx context.Context, targets []Target) (int, error) {
	var list bytes.Buffer
	for _, t := range targets {
		key := strconv.FormatUint(t.Cookie, 10)
		if t.Remote.IsValid() {
			key = fmt.Sprintf("%04x>%04x%x", t.Local.Port(), t.Remote.Port(), t.Remote.Addr().AsSlice())
		}
		fmt.Fprintln(&list, key, int64((t.Silence+time.Second-1)/time.Second))
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://envoy/", &list)
	if err != nil {
		return 0, fmt.Errorf("reset connections: %w", err)
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", string(s))
	}
	client := http.Client{Timeout: timeout, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return 0, fmt.Errorf("reset connections: %w", err)
	}
	defer func() { _ = response.Body.Close() }()
	body, _ := io.ReadAll(response.Body) // an empty one is reported below
	count, err := strconv.Atoi(string(body))
	if err != nil {
		return 0, fmt.Errorf("reset connections: envoy returned HTTP %d; its log has the reason", response.StatusCode)
	}
	return count, nil
}
