package command

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestCurrentContextIsTheLastResort(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "admin.sock")
	if err := os.WriteFile(socket, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, args, variable string
		demo, local          bool
		want                 string
	}{
		{name: "nothing selected", want: "mine"},
		{name: "a demo directory without a demo", variable: "ISTHMUS_DEMO_DIR", want: "mine"},
		{args: "--context other"}, {args: "--kubeconfig file"}, {args: "--cluster east"}, {args: "--admin s"},
		{args: "--credential file"}, {args: "--dir demo"},
		{variable: "ISTHMUS_ADMIN"}, {variable: "ISTHMUS_CLUSTER"}, {variable: "ISTHMUS_CREDENTIAL"},
		{name: "a running demo", demo: true},
		{name: "a local control plane", local: true},
	} {
		var errs strings.Builder
		current, opened := "mine", Kubernetes{}
		config := Config{
			Out: &errs, Err: &errs, DefaultSocket: socket + ".missing",
			Env:            func(name string) string { return map[string]string{c.variable: "x"}[name] },
			CurrentContext: func() string { return current },
			Tunnel:         func(at Kubernetes) (Tunnel, error) { opened = at; return Tunnel{}, nil },
			Locate: func(string, string) (string, error) {
				if c.demo {
					return socket, nil
				}
				return "", errors.New("no demo is running")
			},
		}
		if c.local {
			config.DefaultSocket = socket
		}
		code := Run(t.Context(), config, func(g *Globals) *cobra.Command {
			return &cobra.Command{RunE: func(*cobra.Command, []string) error {
				g.AnnounceDefaultContext()
				current = "switched meanwhile"
				if g.InKubernetes() && !g.KubernetesByFlag() {
					_, err := g.dialer()
					return err
				}
				return nil
			}}
		}, append([]string{}, strings.Fields(c.args)...))
		if code != 0 || opened.Context != c.want || (errs.String() == "using kubeconfig context mine\n") != (c.want != "") {
			t.Errorf("%+v: exit %d, opened %+v, printed %q", c, code, opened, &errs)
		}
	}
}
