package install_test

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/clitest"
)

func TestUpgradeStopsBeforeItBreaksTraffic(t *testing.T) {
	const previous, older = "v0.7.0-159-g972b4f14", "v0.6.0-140-g2400697e"
	warning := func(id, hint string) *adminpb.Check {
		return &adminpb.Check{Id: id, Status: "warn", Message: "a new installation would deny shop/" + id, Hint: hint}
	}
	for name, test := range map[string]struct {
		installed, set string
		proxy          *adminpb.Proxy
		check          *adminpb.Check
		want           []string // in the error; nil if the upgrade proceeds
	}{
		"previous release": {installed: previous, proxy: &adminpb.Proxy{Instance: "shop/web", Version: previous, Connected: true}},
		"older release":    {installed: older, want: []string{"release_unsupported", "runs release 0.7.0", "upgrade it to 0.8.0 first"}},
		"older proxy": {
			installed: "source", proxy: &adminpb.Proxy{Instance: "shop/web", Version: older, Connected: true},
			want: []string{"release_unsupported", "proxy shop/web (0.7.0)", "0.8.0"},
		},
		"older proxy that is gone": {installed: previous, proxy: &adminpb.Proxy{Instance: "shop/web", Version: older}},
		"older pin":                {installed: previous, set: "proxy.tags.shop=v0.5.0", want: []string{"release_unsupported", "(0.5.0)"}},
		"previous pin":             {installed: previous, set: "proxy.tags.shop=v0.8.0"},
		"lax guards": {
			installed: previous, check: warning("strict-guards", ""), want: []string{"weaker_default", "shop/strict-guards", "strictGuards"},
		},
		"trusted edge": {installed: previous, check: warning("edge-trust", ""), want: []string{"shop/edge-trust", "trustEdge"}},
		"pods without guards": {
			installed: previous, check: warning("guards", "replace each; then set requireGuards: true in MeshSettings"),
			want: []string{"shop/guards", "requireGuards"},
		},
		"guards that deny already": {installed: previous, check: warning("guards", "replace each")},
		"open admin port":          {installed: previous, check: warning("admin-permission", ""), want: []string{"requireAdminPermission"}},
		"admin port by choice": {
			installed: previous, check: warning("admin-permission", ""), set: "controlPlane.requireAdminPermission=false",
		},
	} {
		for _, command := range []string{"upgrade", "upgrade --dry-run", "install"} {
			t.Run(name+"/"+command, func(t *testing.T) {
				p := installedAs(t, test.installed)
				p.socket = clitest.Serve(t, map[string]any{
					"ProxyStatus": &adminpb.ProxyStatusResponse{Proxies: []*adminpb.Proxy{test.proxy}},
					"Check":       &adminpb.CheckResponse{Checks: []*adminpb.Check{test.check}},
				})
				args, before := strings.Fields(command+" --context east -o json"), len(p.applied)
				if test.set != "" {
					args = append(args, "--set", test.set)
				}
				out, errs, code := p.in(t, args...)
				if stopped := test.want != nil; stopped != (code != 0) || stopped && len(p.applied) != before {
					t.Fatalf("exit %d, %d applied: %s%s", code, len(p.applied)-before, out, errs)
				}
				contains(t, out+errs, test.want...)
			})
		}
	}
}

func TestUpgradeProceedsWithoutControlPlane(t *testing.T) {
	_, errs, code := installedAs(t, "v0.8.0").in(t, "upgrade", "--context", "east")
	if code != 0 || !strings.Contains(errs, "cannot check for older proxies") {
		t.Errorf("exit %d: %s", code, errs)
	}
}
