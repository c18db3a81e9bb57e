package scope

import (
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
// selector gets the matchers, so no function or operator can observe another series.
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
	parser.Inspect(parsed, func(node parser.Node, _ []parser.Node) error {
		if selector, ok := node.(*parser.VectorSelector); ok {
			selector.LabelMatchers = append(selector.LabelMatchers, matchers...)
		}
		return nil
	})
	return parsed.String(), nil
}
