package hostrun

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/machine"
	"isthmus.dev/isthmus/proxy/machine/workload"
)

func TestSelect(t *testing.T) {
	dir := t.TempDir()
	for name, identity := range map[string][3]string{"a": {"sidecar", "shop", "web"}, "b": {"sidecar", "bank", "db"}, "c": {"gateway", "shop", "web"}} {
		text := fmt.Sprintf(`{"name":%q,"cluster":"east","role":%q,"namespace":%q,"serviceAccount":%q,"secret":"AA=="}`, name, identity[0], identity[1], identity[2])
		must(t, os.WriteFile(filepath.Join(dir, name+".json"), []byte(text), 0o600))
	}
	for _, tc := range []struct {
		config Config
		want   string
	}{
		{Config{Namespace: "shop"}, "east shop/web"},
		{Config{Account: "db"}, "east bank/db"},
		{Config{}, "this machine has several enrollments"},
		{Config{Admin: filepath.Join(dir, "admin.sock")}, "the local cluster default/default"},
		{Config{Admin: "other:15016"}, "other:15016 is not a control plane's admin.sock"},
	} {
		tc.config.Env = func(name string) string { return map[string]string{machine.DirEnv: dir}[name] }
		p, err := Select(tc.config)
		got := fmt.Sprint(err)
		if err == nil {
			r := workload.Request{Namespace: "default", Account: "default"}
			p.Complete(&r)
			got = r.Cluster + " " + r.Namespace + "/" + r.Account
		}
		if !strings.HasPrefix(got, tc.want) {
			t.Errorf("%+v: got %q, want %q", tc.config, got, tc.want)
		}
	}
}

func TestWaitsOnlyForUnreachableControlPlane(t *testing.T) {
	down, denied := hint.Code(errors.New("down"), exit.CodeUnreachable), errors.New("denied")
	for _, tc := range []struct {
		results []error // the last one repeats
		want    error
	}{{[]error{down, down, nil}, nil}, {[]error{down, denied, nil}, denied}, {[]error{down}, down}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			calls := 0
			got := untilReachable(ctx, func() error { calls++; return tc.results[min(calls, len(tc.results))-1] })
			if !errors.Is(got, tc.want) {
				t.Errorf("%v: got %v, want %v", tc.results, got, tc.want)
			}
		})
	}
}

func TestSidecarThatExitsIsQuoted(t *testing.T) {
	isolated(t, func() {
		state, _ := newMachine(t)
		n := newNetwork(t, state, "a")
		s := &sidecar{proxy: filepath.Join(t.TempDir(), "proxy"), claim: n.claim, pod: n.pod}
		must(t, errors.Join(s.prepare(), os.WriteFile(s.proxy, []byte("#!/bin/sh\nseq 100; echo no $(cat) >&2; exit 3\n"), 0o700)))
		exited, err := s.start([]byte("token"))
		must(t, err)
		_, err = s.awaitReady(t.Context(), exited)
		if got := fmt.Sprint(err); !strings.HasSuffix(got, "(exit status 3); its log ends with:\n96\n97\n98\n99\n100\nno token") {
			t.Errorf("got %q, want the exit code and the end of the log", got)
		}
	})
}

func TestOnlyMappedUsersRunPrograms(t *testing.T) {
	isolated(t, func() {
		sudo := func(string) string { return "65534" }
		for user, want := range map[string]string{"": "", "root": "", "65534": exit.CodeNotAllowed, "no-such-user": exit.CodeUsage} {
			sidecar, program, err := accounts(Config{User: user, Env: sudo})
			if hint.CodeOf(err) != want || sidecar.credential != nil || err == nil && program.credential != nil {
				t.Errorf("--user %q: got %+v and %+v, %v; want the caller, or code %q", user, sidecar, program, err, want)
			}
		}
	})
}
