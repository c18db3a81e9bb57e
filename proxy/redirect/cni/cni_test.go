package cni

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/redirect"
)

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error()+"; "+hint.Of(err), want) {
		t.Errorf("got %v (%s), want an error with %q", err, hint.Of(err), want)
	}
}

func TestPluginCommandsInEveryVersion(t *testing.T) {
	for _, version := range []string{"0.3.1", "0.4.0", "1.0.0", "1.1.0"} {
		t.Run(version, func(t *testing.T) {
			n, ctx := newNode(t, version), t.Context()
			n.start()
			s := n.pod(waiting())
			cni, list, conf := n.runtime(s)
			must(t, errors.Join(n.add(s), n.add(s), n.initContainer(s, 0)))
			info, err := cni.GetVersionInfo(ctx, PluginType)
			if err != nil || !slices.Contains(info.SupportedVersions(), version) {
				t.Errorf("VERSION: got %v, %v", info, err)
			}
			if version != "0.3.1" {
				must(t, cni.CheckNetworkList(ctx, list, conf))
				must(t, n.enter(s.namespace, redirect.Remove))
				wantError(t, cni.CheckNetworkList(ctx, list, conf), "the nftables rules are missing")
			}
			must(t, os.Remove(s.path))
			must(t, errors.Join(cni.GetStatusNetworkList(ctx, list), cni.DelNetworkList(ctx, list, conf), cni.DelNetworkList(ctx, list, conf), cni.GCNetworkList(ctx, list, nil)))
		})
	}
}

func TestPluginPassesPreviousResultOnUnchanged(t *testing.T) {
	const result = `{"cniVersion":"1.1.0", "future":{"b":1,"a":12345678901234567890}}`
	cmd := &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{PluginType},
		Env:   []string{"CNI_COMMAND=ADD", "CNI_CONTAINERID=c", "CNI_NETNS=/gone", "CNI_IFNAME=eth0", "CNI_PATH=/gone"},
		Stdin: strings.NewReader(`{"cniVersion":"1.1.0","name":"pods","type":"isthmus-cni","prevResult":` + result + `}`),
	}
	if out, err := cmd.Output(); err != nil || string(out) != result {
		t.Errorf("got %s, %v; want %s", out, err, result)
	}
}

// wantAllRules checks for every table of a pod with source preservation, and for a rule about the pod's DNS server.
func wantAllRules(t *testing.T, s sandbox) {
	t.Helper()
	conn, err := nftables.New(nftables.WithNetNSFd(int(s.namespace)))
	must(t, err)
	tables, err := conn.ListTables()
	if err != nil || len(tables) != 5 {
		t.Errorf("got %d tables, %v; want those for IPv4, IPv6, revocation, source preservation and external hosts", len(tables), err)
	}
	rules, err := conn.GetRules(&nftables.Table{Name: "isthmus", Family: nftables.TableFamilyIPv4}, &nftables.Chain{Name: "output"})
	must(t, err)
	for _, rule := range rules {
		for _, e := range rule.Exprs {
			if c, ok := e.(*expr.Cmp); ok && slices.Equal(c.Data, netip.MustParseAddr(s.Nameservers[0]).AsSlice()) {
				return
			}
		}
	}
	t.Errorf("no rule captures DNS queries to %s", s.Nameservers[0])
}

func TestAdd(t *testing.T) {
	n := newNode(t, "1.0.0")
	stop := n.start()

	s := n.pod(waiting("--preserve-source", "--include-outbound-ranges=", "--include-inbound=", "--exclude-outbound=15001"))
	must(t, errors.Join(n.add(s), n.initContainer(s, 0)))
	wantAllRules(t, s)

	skipped := func(why string, s sandbox) {
		t.Helper()
		if err := n.add(s); err != nil || n.hasRules(s) {
			t.Errorf("%s: got %v, rules %t; want success without rules", why, err, n.hasRules(s))
		}
	}
	skipped("no sidecar", n.pod(nil))
	skipped("privileged init container", n.pod([]string{"redirect", "--user=1337"}))
	s = n.pod(waiting())
	s.UID = "earlier"
	skipped("earlier pod of the same name", s)
	s = n.pod(waiting())
	s.Nameservers = nil
	skipped("runtime without the dns capability", s)

	wantError(t, n.add(n.pod(waiting("--resolv-conf=/etc/hostname"))), "unknown flag: --resolv-conf")
	wantError(t, n.add(n.pod(waiting("--exclude-outbound="+strings.Repeat("80,", maxArguments)+"80"))), "bytes of arguments")
	s = n.pod(waiting())
	s.path = fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), n.host)
	wantError(t, n.add(s), errHostNamespace.Error())
	if present, err := redirect.Installed(); present || err != nil {
		t.Errorf("the node's namespace has rules: %t, %v", present, err)
	}

	for _, status := range []int32{http.StatusUnauthorized, http.StatusServiceUnavailable} {
		n.status.Store(status)
		skipped("API server responds with "+http.StatusText(int(status)), n.pod(waiting()))
	}
	stop()
	skipped("agent is down", n.pod(waiting()))
	must(t, os.Remove(n.installer.Socket()))
	skipped("socket is missing", n.pod(waiting()))
}

func TestWaitingPodIsRepaired(t *testing.T) {
	for _, chained := range []bool{true, false} {
		n := newNode(t, "1.0.0")
		if !chained {
			n.installer = nil
		}
		s := n.pod(waiting("--preserve-source"))
		wantError(t, n.initContainer(s, 0), "the pod cannot start, because its traffic is not redirected to the sidecar: the CNI node agent has not reached this pod")
		done := make(chan error)
		go func() { done <- n.initContainer(s, patience) }()
		n.start()
		must(t, <-done)
		wantAllRules(t, s)
	}
}

func TestInitContainerRejectsRulesForAnotherUser(t *testing.T) {
	n := newNode(t, "1.0.0")
	s := n.pod(nil)
	rules, err := redirect.ParsePod([]string{"--user=1000"})
	must(t, err)
	must(t, n.enter(s.namespace, func() error { return rules.Install(nil, func(error) {}) }))
	wantError(t, n.initContainer(s, 0), "not redirected")
}

// onLog is a log's output. It calls the function for each text that a line contains.
type onLog map[string]func()

func (o onLog) Write(line []byte) (int, error) {
	for text, f := range o {
		if strings.Contains(string(line), text) {
			f()
		}
	}
	return len(line), nil
}

func TestInitContainerReportsTheAgentsError(t *testing.T) {
	n := newNode(t, "1.0.0")
	n.installer = nil
	n.start()
	s := n.pod(waiting("--from-a-newer-release"))
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	log := slog.New(slog.NewTextHandler(onLog{"agent reports": cancel}, nil))
	wantError(t, n.enter(s.namespace, func() error { return await(ctx, s.request, log) }), "unknown flag: --from-a-newer-release")
}

func TestRepairVerifiesTheRequest(t *testing.T) {
	n := newNode(t, "1.0.0")
	injected, plain := n.pod(waiting("--preserve-source")), n.pod(nil)
	serve := func(s sandbox, r request) error { return n.serveWaiting(t.Context(), s.namespace, r) }
	wantError(t, serve(plain, plain.request), "was not injected")
	wantError(t, serve(plain, injected.request), "does not have the address")
	wantError(t, serve(plain, request{Namespace: "shop", Name: injected.Name, UID: "other"}), "not found")
	wantError(t, serve(injected, request{Namespace: "shop", Name: injected.Name + "?x", UID: injected.UID}), "not found")
	n.node = "n2"
	wantError(t, serve(injected, injected.request), "not found")
	n.node = "n1"
	if n.hasRules(plain) || n.hasRules(injected) {
		t.Error("a rejected request installed rules")
	}

	must(t, serve(injected, injected.request))
	other := injected.request
	other.Nameservers = []string{"192.0.2.1"}
	must(t, serve(injected, other))
	wantAllRules(t, injected) // still those of the first request
}

func TestAgentRestoresWhatThePrimaryCNIRemoves(t *testing.T) {
	n := newNode(t, "1.0.0")
	n.start()
	must(t, os.Remove(n.config))
	eventually(t, func() error {
		if err := ready(n.statusFile); err == nil || !strings.Contains(err.Error(), "cni.confDir") {
			return fmt.Errorf("readiness without a configuration: %v", err)
		}
		return nil
	})
	must(t, os.Remove(n.installer.Socket()))
	must(t, os.WriteFile(n.config, fmt.Appendf(nil, primaryConfig, "1.0.0"), 0o644))
	eventually(t, func() error {
		_, err := os.Stat(n.installer.Socket())
		return errors.Join(err, ready(n.statusFile))
	})
	s := n.pod(waiting())
	must(t, errors.Join(n.add(s), n.initContainer(s, 0)))
}

func TestAgentReportsAContestedConfiguration(t *testing.T) {
	n := newNode(t, "1.0.0")
	n.installer.Binary = filepath.Join(n.installer.BinDir, "primary") // never run, and quicker to copy
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	undo := func() { must(t, os.WriteFile(n.config, fmt.Appendf(nil, primaryConfig, "1.0.0"), 0o644)) }
	n.log = slog.New(slog.NewTextHandler(onLog{"added the plugin": undo, "keeps removing": cancel}, nil))
	n.keepChained(ctx)
	wantError(t, ready(n.statusFile), "cni.exclusive=false")
}

func TestTerminationRemovesThePluginOnlyWithoutSuccessor(t *testing.T) {
	for name, test := range map[string]struct {
		change  func(*node)
		removed bool
	}{
		"restart or upgrade":  {func(*node) {}, false},
		"API server is down":  {func(n *node) { n.status.Store(http.StatusServiceUnavailable) }, false},
		"DaemonSet deleted":   {func(n *node) { n.objects.Delete(daemonSetPath) }, true},
		"account deleted":     {func(n *node) { n.status.Store(http.StatusUnauthorized) }, true},
		"permissions deleted": {func(n *node) { n.status.Store(http.StatusForbidden) }, true},
		"chaining turned off": {func(n *node) { n.setDaemonSet("") }, true},
		"foreground deletion": {func(n *node) {
			n.setDaemonSet("2026-01-01T00:00:00Z", "--conf-dir="+n.installer.ConfDir, "--bin-dir="+n.installer.BinDir)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, "1.0.0")
			n.installer.Binary = filepath.Join(n.installer.BinDir, "primary") // never run, and quicker to copy
			stop := n.start()
			test.change(n)
			stop()
			config, _ := os.ReadFile(n.config)
			if restored := string(config) == fmt.Sprintf(primaryConfig, "1.0.0"); restored != test.removed {
				t.Errorf("removed: want %t, but the configuration is %s", test.removed, config)
			}
			for _, path := range []string{n.installer.Socket(), filepath.Join(n.installer.BinDir, PluginType)} {
				if _, err := os.Stat(path); (err != nil) != test.removed {
					t.Errorf("removed: want %t, but %s gives %v", test.removed, path, err)
				}
			}
		})
	}
}

func TestGVisorIsNamed(t *testing.T) {
	wantError(t, checkKernel("Linux version 4.4.0 #1 SMP Sun Jan 10 15:06:54 PST 2016"), "gVisor")
	wantError(t, checkKernel("Linux version 4.19.0-gvisor #1 SMP"), "runtimeClassName")
	must(t, checkKernel("Linux version 6.1.0-18-amd64 #1 SMP PREEMPT_DYNAMIC Debian 6.1.76-1"))
}
