// Package clitest runs one command group in a test, without the other groups and without a real control plane.
package clitest

import (
	"fmt"
	"net"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"isthmus.dev/isthmus/cli/command"
)

// Group builds top-level commands.
type Group func(*command.Globals) []*cobra.Command

// Root returns the builder of a root command that has only the commands of group.
func Root(group Group) func(*command.Globals) *cobra.Command {
	return func(g *command.Globals) *cobra.Command {
		root := &cobra.Command{Use: "isthmus"}
		root.AddCommand(group(g)...)
		return root
	}
}

// Run runs a command line in this process, with no input, an empty environment and no default control plane.
func Run(t *testing.T, group Group, args ...string) (stdout, stderr string, code int) {
	var out, errs strings.Builder
	config := command.Config{In: strings.NewReader(""), Out: &out, Err: &errs, Env: func(string) string { return "" }, DefaultSocket: filepath.Join(t.TempDir(), "none")}
	code = command.Run(t.Context(), config, Root(group), args)
	return out.String(), errs.String(), code
}

// Serve serves fixed responses, keyed by the RPC's method name, until the test ends. It returns the socket for --admin.
func Serve(t *testing.T, responses map[string]any) string {
	t.Helper()
	listener, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		method, _ := grpc.MethodFromServerStream(stream)
		if response, ok := responses[path.Base(method)]; ok {
			return stream.SendMsg(response)
		}
		return fmt.Errorf("unexpected RPC %s", method)
	}))
	go func() { _ = server.Serve(listener) }() // returns after Stop
	t.Cleanup(server.Stop)
	return listener.Addr().String()
}
