package command

import "testing"

func TestFlagsTakePrecedenceOverTheCredentialVariable(t *testing.T) {
	for _, c := range []struct {
		flags Globals
		want  string
	}{
		{Globals{}, "from-env"},
		{Globals{Credential: "from-flag"}, "from-flag"},
		{Globals{Admin: "admin.sock"}, ""},
		{Globals{Cluster: "east"}, ""},
		{Globals{Kubernetes: Kubernetes{Context: "east"}}, ""},
	} {
		c.flags.Env = func(name string) string {
			return map[string]string{"ISTHMUS_CREDENTIAL": "from-env", "ISTHMUS_ADMIN": "other"}[name]
		}
		if got := c.flags.CredentialFile(); got != c.want {
			t.Errorf("%+v: got %q, want %q", c.flags, got, c.want)
		}
	}
}
