package command

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

func TestAwaitGateways(t *testing.T) {
	coded := func(code string) error { return hint.Code(errors.New(code), code) }
	noAddress, unreachable, rejected := coded("no_gateway_address"), coded("authority_unreachable"), coded("token_used")
	lost := status.Error(codes.Unavailable, "connection reset")
	for name, c := range map[string]struct {
		minutes  []error // the response in each minute; the last one repeats
		exit     int
		code     string
		progress []string
	}{
		"both load balancers are slow": {[]error{noAddress, noAddress, unreachable, unreachable, nil}, exit.Done, "", []string{"load balancer (0s)", "load balancer (1m", "authority cluster"}},
		"the leader changes":           {[]error{unreachable, lost, nil}, exit.Done, "", []string{"the control plane"}},
		"the token is rejected":        {[]error{rejected, nil}, exit.Failed, "token_used", nil},
		"no control plane responds":    {[]error{lost, nil}, exit.Unreachable, exit.CodeUnreachable, nil},
		"no address comes":             {[]error{noAddress}, exit.Timeout, "no_gateway_address", []string{"load balancer"}},
		"a request meets the deadline": {[]error{unreachable, status.Error(codes.DeadlineExceeded, "late")}, exit.Timeout, "authority_unreachable", []string{"authority"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), loadBalancerTimeout)
				defer cancel()
				var progress strings.Builder
				began := time.Now()
				_, err := AwaitGateways(ctx, &terminal.Printer{Err: &progress}, func() (struct{}, error) {
					return struct{}{}, c.minutes[min(int(time.Since(began)/time.Minute), len(c.minutes)-1)]
				})
				if number, code, _ := exit.Of(err); number != c.exit || code != c.code {
					t.Errorf("exit %d with code %q (%v), want %d with %q", number, code, err, c.exit, c.code)
				}
				for _, want := range c.progress {
					if !strings.Contains(progress.String(), want) {
						t.Errorf("the progress lacks %q:\n%s", want, &progress)
					}
				}
				if c.progress == nil && progress.Len() > 0 {
					t.Errorf("unexpected progress:\n%s", &progress)
				}
			})
		})
	}
}
