package shop

import "context"

// traceFields are the header fields that an application hands on from a request to those that it makes because of it, so that all are one
// trace (https://www.w3.org/TR/trace-context/). Its sidecar does the rest.
var traceFields = []string{"traceparent", "tracestate"}

type traceKey struct{}

// traced gives the context of a request with its trace; get gives a field of its header.
func traced(ctx context.Context, get func(name string) string) context.Context {
	fields := map[string]string{}
	for _, name := range traceFields {
		if value := get(name); value != "" {
			fields[name] = value
		}
	}
	return context.WithValue(ctx, traceKey{}, fields)
}

// traceOf are the fields to hand on.
func traceOf(ctx context.Context) map[string]string {
	fields, _ := ctx.Value(traceKey{}).(map[string]string)
	return fields
}
