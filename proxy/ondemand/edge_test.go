package ondemand

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"

	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
)

func TestEdgeSubscribesToAnImportWhileItHasConnections(t *testing.T) {
	at := func(port uint32) *corev3.Address {
		return &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
			PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: port},
		}}}
	}
	synctest.Test(t, func(t *testing.T) {
		e := NewEdge()
		driver := rewrite.New(e.Steps()...)
		listen := func(host string) {
			l := &listenerv3.Listener{Name: "edge_20000", Address: at(20000), DefaultFilterChain: &listenerv3.FilterChain{Name: host + ":80"}}
			r, err := xds.New(l.Name, l)
			if err != nil {
				t.Fatal(err)
			}
			driver.Apply(xds.State{}.Apply(xds.ListenerType, []xds.Resource{r}, nil))
		}
		connect := func(port uint32) {
			entry := &dataaccesslogv3.TCPAccessLogEntry{CommonProperties: &dataaccesslogv3.AccessLogCommon{DownstreamLocalAddress: at(port)}}
			e.Connected(&accesslogv3.StreamAccessLogsMessage{LogEntries: &accesslogv3.StreamAccessLogsMessage_TcpLogs{
				TcpLogs: &accesslogv3.StreamAccessLogsMessage_TCPAccessLogEntries{LogEntry: []*dataaccesslogv3.TCPAccessLogEntry{entry}},
			}})
		}
		listen("db")
		for _, step := range []struct {
			what    string
			do      func()
			restart bool
			want    string
		}{
			{"no connection", func() {}, true, "[] []"},
			{"a connection to another port", func() { connect(20001) }, false, "[] []"},
			{"the first connection", func() { connect(20000) }, false, "[db] []"},
			{"a new stream", func() {}, true, "[db] []"},
			{"a later connection", func() { time.Sleep(idleLimit / 2); connect(20000) }, false, "[] []"},
			{"less than the idle limit", func() { time.Sleep(idleLimit - time.Second) }, false, "[] []"},
			{"the idle limit", func() { time.Sleep(scanInterval + time.Second) }, false, "[] [db]"},
			{"another import gets the port", func() { listen("cart"); connect(20000) }, false, "[cart] []"},
			{"that is idle too", func() { time.Sleep(idleLimit + scanInterval) }, false, "[] [cart]"},
		} {
			step.do()
			synctest.Wait()
			if got := fmt.Sprint(e.Subscriptions(step.restart)); got != step.want {
				t.Errorf("%s: adds and drops %s, want %s", step.what, got, step.want)
			}
		}
	})
}
