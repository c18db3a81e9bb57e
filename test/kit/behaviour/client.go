package behaviour

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// keptClient requests its server's name. Like a pool, it keeps one connection, and replaces it only after it has closed.
type keptClient struct {
	protocol Protocol
	target   Target

	// At most one of these is in use.
	transport *http.Transport
	channel   *grpc.ClientConn
	session   stream
}

// name makes one attempt. delay applies only to HTTP.
func (k *keptClient) name(ctx context.Context, delay time.Duration) (name string, err error) {
	switch {
	case slices.Contains(Requests, k.protocol):
		return k.get(ctx, delay)
	case k.protocol == GRPC:
		if k.channel == nil {
			if k.channel, err = newChannel(k.target); err != nil {
				return "", err
			}
		}
		var reply wrapperspb.StringValue
		err = k.channel.Invoke(ctx, methodPrefix+nameID, wrapperspb.String(""), &reply)
		return reply.GetValue(), err
	}
	if k.session == nil {
		if k.session, err = dial(ctx, k.protocol, k.target, nameID); err != nil {
			return "", err
		}
	}
	defer context.AfterFunc(ctx, k.session.release)()
	if _, err = k.session.Write([]byte{'?'}); err == nil {
		name, err = bufio.NewReader(k.session).ReadString('\n')
	}
	if err != nil {
		k.session.release()
		k.session = nil
	}
	return strings.TrimSpace(name), err
}

func (k *keptClient) get(ctx context.Context, delay time.Duration) (string, error) {
	if k.transport == nil {
		k.transport = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return k.target.Dial(ctx) }}
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://%s/%s?%v", k.target.Host, nameID, delay), nil)
	if err != nil {
		return "", err
	}
	response, err := k.transport.RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("status %d: %s", response.StatusCode, body)
	}
	return string(body), err
}

// await repeats the request until a server with an acceptable name responds.
func (k *keptClient) await(ctx context.Context, acceptable func(name string) bool) (last error) {
	for ; ctx.Err() == nil; sleep(ctx, 500*time.Millisecond) {
		name, err := k.name(ctx, 0)
		switch {
		case err == nil && acceptable(name):
			return nil
		case err == nil:
			last = fmt.Errorf("server %q responded", name)
		case ctx.Err() == nil || last == nil:
			last = err
		}
	}
	if last == nil {
		return ctx.Err()
	}
	return last
}

func (k *keptClient) close() {
	switch {
	case k.transport != nil:
		k.transport.CloseIdleConnections()
	case k.channel != nil:
		_ = k.channel.Close()
	case k.session != nil:
		k.session.release()
	}
}

// Reach waits until a server responds at a target.
func Reach(ctx context.Context, protocol Protocol, target Target) error {
	client := keptClient{protocol: protocol, target: target}
	defer client.close()
	return client.await(ctx, func(string) bool { return true })
}
