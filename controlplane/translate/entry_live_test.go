package translate_test

import (
	"fmt"
	"net/url"
	"strings"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"
	"google.golang.org/grpc"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/xds/accesslog"
)

// told takes what an Envoy says of single calls, as its agent reads it.
type told struct {
	accesslogv3.UnimplementedAccessLogServiceServer
	self traffic.Party
	to   *counts
}

func (s *told) StreamAccessLogs(stream grpc.ClientStreamingServer[accesslogv3.StreamAccessLogsMessage, accesslogv3.StreamAccessLogsResponse]) error {
	name := ""
	for {
		message, err := stream.Recv()
		if err != nil {
			return err
		}
		if id := message.GetIdentifier(); id != nil {
			name = id.GetLogName()
		}
		if !strings.HasPrefix(name, traffic.Scopes) {
			continue
		}
		for _, e := range message.GetHttpLogs().GetLogEntry() {
			s.to.tell(accesslog.HTTP(s.self, name, e))
		}
		for _, e := range message.GetTcpLogs().GetLogEntry() {
			if s.to.long != nil {
				s.to.countLong(s.self, name, e)
			} else {
				s.to.tell(accesslog.TCP(s.self, name, e))
			}
		}
	}
}

func (c *counts) tell(e *accesslog.Entry, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.bad = append(c.bad, err.Error())
		return
	}
	c.entries = append(c.entries, e)
}

// lines are what has been told of single calls.
func (c *counts) lines() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := map[string]int{}
	for _, e := range c.entries {
		line := []string{seen(&e.Series), e.Method, e.Path, e.GRPC}
		if e.Protocol == mesh.TCP {
			line = []string{seen(&e.Series), fmt.Sprint(e.Received, "+", e.Sent)}
		}
		out[strings.TrimSpace(strings.Join(line, " "))]++
	}
	return out
}

// wake sets keys of an Envoy's runtime.
func (l *lab) wake(name, key string, value int) {
	l.t.Helper()
	resp, err := l.proxies[name].admin.Post("http://envoy/runtime_modify?"+url.QueryEscape(key)+"="+fmt.Sprint(value), "", nil)
	if err != nil {
		l.t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != 200 {
		l.t.Fatalf("%s does not take %s: %s", name, key, resp.Status)
	}
}
