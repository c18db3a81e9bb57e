// Package expression reads the conditions that people write about calls, in the Common Expression Language (https://cel.dev)
// over Envoy's names for what there is to know of a call
// (https://www.envoyproxy.io/docs/envoy/v1.40.0/intro/arch_overview/advanced/attributes).
//
// They are read and checked here, once. Who evaluates them gets the checked form, and needs neither parser nor checker.
package expression

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/checker"
	"cel.dev/cel-go/common/types"
	"google.golang.org/protobuf/proto"
)

const (
	// MaxText bounds an expression, in bytes.
	MaxText = 4 << 10
	// maxCost bounds what one evaluation may come to, in CEL's units: a comparison is one, and so are ten bytes that are looked
	// through. It is some 20 microseconds.
	maxCost = 10_000
	// maxValue is how long a text is taken to be for that, in bytes.
	maxValue = 2 << 10
)

// Attributes are the names that an expression can use, with their types.
func Attributes() map[string]map[string]*cel.Type {
	text, number := cel.StringType, cel.IntType
	return map[string]map[string]*cel.Type{
		"request": {
			"path": text, "url_path": text, "query": text, "host": text, "method": text, "useragent": text, "id": text,
			"protocol": text, "time": cel.TimestampType, "duration": cel.DurationType, "size": number,
		},
		"response":    {"code": number, "code_details": text, "grpc_status": number, "size": number},
		"source":      {"address": text, "port": number},
		"destination": {"address": text, "port": number},
		"connection":  {"mtls": cel.BoolType, "requested_server_name": text, "termination_details": text, "uri_san_peer_certificate": text},
		"upstream":    {"address": text, "port": number, "transport_failure_reason": text},
		"xds":         {"cluster_name": text, "route_name": text},
	}
}

// Condition is an expression that was read.
type Condition struct {
	// Program is the checked expression, encoded.
	Program []byte
	// Least says more cheaply what the condition needs at least.
	Least
}

// typePrefix makes the attributes' types no names that an expression could mean.
const typePrefix = "isthmus.attribute."

// provider knows the types of attributes.
type provider struct {
	types.Provider
	of map[string]map[string]*cel.Type
}

func (p provider) FindStructType(name string) (*types.Type, bool) {
	if p.of[strings.TrimPrefix(name, typePrefix)] != nil {
		return types.NewTypeTypeWithParam(types.NewObjectType(name)), true
	}
	return p.Provider.FindStructType(name)
}

func (p provider) FindStructFieldNames(name string) ([]string, bool) {
	if fields := p.of[strings.TrimPrefix(name, typePrefix)]; fields != nil {
		return slices.Sorted(maps.Keys(fields)), true
	}
	return p.Provider.FindStructFieldNames(name)
}

func (p provider) FindStructFieldType(name, field string) (*types.FieldType, bool) {
	if fields := p.of[strings.TrimPrefix(name, typePrefix)]; fields != nil {
		t, ok := fields[field]
		return &types.FieldType{Type: t}, ok
	}
	return p.Provider.FindStructFieldType(name, field)
}

// environment is made once and never changed.
var environment = sync.OnceValues(func() (*cel.Env, error) {
	registry, err := types.NewRegistry()
	if err != nil {
		return nil, err
	}
	options := []cel.EnvOption{cel.CustomTypeProvider(provider{registry, Attributes()}), cel.ClearMacros(), cel.Macros(cel.HasMacro)}
	for name := range Attributes() {
		options = append(options, cel.Variable(name, cel.ObjectType(typePrefix+name)))
	}
	return cel.NewEnv(options...)
})

// sizes estimates what evaluations come to.
type sizes struct{}

func (sizes) EstimateSize(checker.AstNode) *checker.SizeEstimate {
	return &checker.SizeEstimate{Max: maxValue}
}

func (sizes) EstimateCallCost(string, string, *checker.AstNode, []checker.AstNode) *checker.CallEstimate {
	return nil
}

// Compile reads a condition. The error says what is wrong with it, and where.
func Compile(text string) (Condition, error) {
	if strings.TrimSpace(text) == "" || len(text) > MaxText {
		return Condition{}, fmt.Errorf("the expression is %d bytes, expected 1 to %d", len(text), MaxText)
	}
	env, err := environment()
	if err != nil {
		return Condition{}, err
	}
	tree, issues := env.Compile(text)
	if found := issues.Errors(); len(found) > 0 {
		return Condition{}, fmt.Errorf("%s (line %d, column %d)", strings.TrimSpace(found[0].Message), found[0].Location.Line(), found[0].Location.Column()+1)
	}
	if tree.OutputType() != cel.BoolType {
		return Condition{}, fmt.Errorf("the expression returns %s, expected a boolean", tree.OutputType())
	}
	cost, err := env.EstimateCost(tree, sizes{})
	if err != nil {
		return Condition{}, err
	}
	if cost.Max > maxCost {
		return Condition{}, errors.New("the expression is too expensive to evaluate for every request: use fewer or shorter string comparisons")
	}
	checked, err := cel.AstToCheckedExpr(tree)
	if err != nil {
		return Condition{}, err
	}
	program, err := proto.MarshalOptions{Deterministic: true}.Marshal(checked)
	return Condition{Program: program, Least: leastOf(tree.NativeRep().Expr())}, err
}
