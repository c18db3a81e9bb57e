package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
)

// resolveCanary looks up a fully qualified name, and returns a sentence about the result. If expected is not empty, it must be among the addresses.
func resolveCanary(ctx context.Context, lookup func(context.Context, string) ([]string, error), name, expected string) (string, error) {
	addresses, err := lookup(ctx, strings.TrimSuffix(name, ".")+".") // the dot bypasses the search list
	if failure, ok := errors.AsType[*net.DNSError](err); ok {
		err = errors.New(failure.Err) // without the name again
	}
	if err != nil {
		return "", fmt.Errorf("a pod without a sidecar cannot resolve %s: %w", name, err)
	}
	result := fmt.Sprintf("a pod without a sidecar resolved %s to %s", name, strings.Join(addresses, ", "))
	if expected != "" && !slices.Contains(addresses, expected) {
		return "", fmt.Errorf("%s instead of %s", result, expected)
	}
	return result, nil
}
