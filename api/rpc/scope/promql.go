package scope

import (
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/internal/promparse"
)

// longestExpression limits a query before it is parsed, in bytes.
const longestExpression = 8 << 10

// PromQL rewrites an expression so that it selects only traffic whose client and server are both in the scope. Every
// selector gets the matchers, so no function or operator can observe another series. Only a sum that cannot tell clients apart
// counts those of other namespaces too.
func (s Scope) PromQL(expression string) (string, error) {
	if s.all {
		return expression, nil
	}
	if s.IsEmpty() {
		return "", Denied("you have no access to any namespace")
	}
	if len(expression) > longestExpression {
		return "", status.Errorf(codes.InvalidArgument, "the query has %d bytes; the limit is %d", len(expression), longestExpression)
	}
	parsed, err := promparse.New().ParseExpr(expression)
	if err != nil {
		return "", status.Error(codes.InvalidArgument, err.Error())
	}
	own := strings.Join(s.Namespaces(), "|") // DNS labels need no quoting
	matchers := []*labels.Matcher{
		labels.MustNewMatcher(labels.MatchRegexp, "destination_service_namespace", own),
		labels.MustNewMatcher(labels.MatchRegexp, "destination_workload_namespace", own+"|unknown"),
		labels.MustNewMatcher(labels.MatchRegexp, "source_workload_namespace", own+"|unknown"),
	}
	parser.Inspect(parsed, func(node parser.Node, above []parser.Node) error {
		if selector, ok := node.(*parser.VectorSelector); ok && sumsClients(selector, above) {
			selector.LabelMatchers = append(selector.LabelMatchers, matchers[:2]...)
		} else if ok {
			selector.LabelMatchers = append(selector.LabelMatchers, matchers...)
		}
		return nil
	})
	return parsed.String(), nil
}

// sumsClients reports whether a selector stands in "sum by (LABELS) (rate(SELECTOR[RANGE]))", and no label describes a client.
func sumsClients(selector *parser.VectorSelector, above []parser.Node) bool {
	if len(above) < 3 {
		return false
	}
	sum, _ := above[len(above)-3].(*parser.AggregateExpr)
	call, _ := above[len(above)-2].(*parser.Call)
	_, ranged := above[len(above)-1].(*parser.MatrixSelector)
	if !ranged || sum == nil || sum.Op != parser.SUM || sum.Without ||
		call == nil || call.Func.Name != "rate" && call.Func.Name != "increase" {
		return false
	}
	used := slices.Clone(sum.Grouping)
	for _, m := range selector.LabelMatchers {
		used = append(used, m.Name)
	}
	return !slices.ContainsFunc(used, func(name string) bool { return !serverLabel.MatchString(name) })
}

// serverLabel matches the labels that describe no client workload.
var serverLabel = regexp.MustCompile(
	`^(destination_.*|response_.*|grpc_response_status|request_protocol|reporter|le|source_cluster|__name__)$`)
