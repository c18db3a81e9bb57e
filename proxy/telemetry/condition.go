package telemetry

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"sync"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/containers"
	"cel.dev/cel-go/common/stdlib"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/interpreter"
	exprpb "google.golang.org/genproto/googleapis/api/expr/v1alpha1"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/xds/accesslog"
)

// condition is an expression that the control plane has checked, which bounds what it costs: neither parser nor checker is here.
type condition struct{ program interpreter.Interpretable }

// evaluator is made once, where there is any condition.
var evaluator = sync.OnceValues(func() (interpreter.Interpreter, error) {
	functions := interpreter.NewDispatcher()
	for _, f := range stdlib.Functions() {
		all, err := f.Bindings()
		if err == nil {
			err = functions.Add(all...)
		}
		if err != nil {
			return nil, err
		}
	}
	registry, err := types.NewRegistry()
	if err != nil {
		return nil, err
	}
	names := containers.DefaultContainer
	return interpreter.NewInterpreter(functions, names, registry, registry, interpreter.NewAttributeFactory(names, registry, registry)), nil
})

// newCondition reads one; nil for none.
func newCondition(said *workloadpb.CallCondition) (*condition, error) {
	if said == nil {
		return nil, nil
	}
	var checked exprpb.CheckedExpr
	if err := proto.Unmarshal(said.GetProgram(), &checked); err != nil {
		return nil, fmt.Errorf("cannot parse an access log filter: %w", err)
	}
	tree, err := ast.ToAST(&checked)
	if err != nil {
		return nil, fmt.Errorf("cannot parse an access log filter: %w", err)
	}
	by, err := evaluator()
	if err != nil {
		return nil, err
	}
	program, err := by.NewInterpretable(tree, interpreter.Optimize(), interpreter.CompileRegexConstants(interpreter.MatchesRegexOptimization))
	if err != nil {
		return nil, fmt.Errorf("cannot evaluate an access log filter: %w", err)
	}
	return &condition{program}, nil
}

// holds tells whether it is true of a call. One that asks for what the call has not is not.
func (c *condition) holds(e *accesslog.Entry) (is bool) {
	known, err := interpreter.NewActivation(attributes(e))
	if err != nil {
		return false
	}
	return c.program.Eval(known) == types.True
}

// attributes are what is known of a call, by Envoy's names: those of config/expression.Attributes.
func attributes(e *accesslog.Entry) map[string]any {
	request := map[string]any{"time": e.Start, "duration": e.Duration, "size": int64(e.Received)}
	response := map[string]any{"size": int64(e.Sent)}
	upstream, connection := map[string]any{}, map[string]any{"mtls": peer(e) != ""}
	xds, source, destination := map[string]any{}, map[string]any{}, map[string]any{}
	put := func(to map[string]any, name, value string) {
		if value != "" {
			to[name] = value
		}
	}
	if e.Protocol != mesh.TCP {
		path, query, _ := strings.Cut(e.Path, "?")
		request["path"], request["url_path"], request["query"] = e.Path, path, query
		put(request, "host", e.Authority)
		put(request, "method", e.Method)
		put(request, "useragent", e.UserAgent)
		put(request, "id", e.RequestID)
		put(request, "protocol", e.Version)
		response["code"] = int64(e.Code)
		put(response, "code_details", e.Details)
		if status, err := strconv.ParseInt(e.GRPC, 10, 32); err == nil {
			response["grpc_status"] = status
		}
	}
	for _, a := range []struct {
		to      map[string]any
		address string
	}{{source, e.Remote}, {destination, e.Local}, {upstream, e.Upstream}} {
		put(a.to, "address", a.address)
		if at, err := netip.ParseAddrPort(a.address); err == nil {
			a.to["port"] = int64(at.Port())
		}
	}
	put(upstream, "transport_failure_reason", e.Failure)
	put(connection, "requested_server_name", e.ServerName)
	put(connection, "termination_details", e.Termination)
	put(connection, "uri_san_peer_certificate", peer(e))
	put(xds, "cluster_name", e.Cluster)
	put(xds, "route_name", e.Route)
	return map[string]any{
		"request": request, "response": response, "source": source, "destination": destination, "connection": connection, "upstream": upstream, "xds": xds,
	}
}

// peer is the identity that whoever has connected to the proxy has shown: at a server's its caller's.
func peer(e *accesslog.Entry) string {
	if e.Reporter == traffic.Destination {
		return e.Source.Principal
	}
	return ""
}
