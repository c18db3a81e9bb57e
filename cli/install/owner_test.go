package install_test

import (
	"strings"
	"testing"
)

func TestCLIChangesOnlyItsOwnInstallation(t *testing.T) {
	serverSide := func(manager string) string {
		return `{manager: ` + manager + `, operation: Apply, fieldsV1: {"f:spec": {"f:selector": {}}}},`
	}
	clientSide := func(manager string) string {
		return `{manager: ` + manager + `, operation: Update,
			fieldsV1: {"f:metadata": {"f:annotations": {"f:kubectl.kubernetes.io/last-applied-configuration": {}}}}},`
	}
	const (
		scaled  = `{manager: autoscaler, operation: Apply, fieldsV1: {"f:spec": {"f:replicas": {}}}},`
		created = `{manager: creator, operation: Update, fieldsV1: {"f:spec": {"f:selector": {}}}},`
	)
	for name, c := range map[string]struct {
		managers        string
		hasValues, ours bool
	}{
		"the CLI, then an autoscaler":     {serverSide("isthmus-install") + scaled, true, true},
		"the CLI, with its values lost":   {serverSide("isthmus-install"), false, true},
		"install -o yaml, kubectl":        {clientSide("kubectl-client-side-apply"), true, true},
		"install -o yaml, server side":    {serverSide("kubectl"), true, true},
		"restored from a backup":          {created, true, true},
		"Argo CD":                         {clientSide("argocd-controller"), false, false},
		"the CLI, then Argo CD":           {serverSide("isthmus-install") + clientSide("argocd-controller"), true, false},
		"install -o yaml, Flux":           {serverSide("kustomize-controller"), true, false},
		"helm template, kubectl":          {clientSide("kubectl-client-side-apply"), false, false},
		"a tool that creates its objects": {created, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := &platform{}
			if c.hasValues {
				p.in(t, "install", "--skip-crds")
			}
			p.objects = map[string]string{"Deployment/isthmus-controlplane": `
metadata: {name: isthmus-controlplane, managedFields: [` + c.managers + `]}
spec: {template: {metadata: {labels: {isthmus.dev/serves-proxies: "true"}}}}`}
			if c.hasValues {
				out, _, _ := p.in(t, "upgrade", "-o", "yaml", "--skip-crds")
				contains(t, out, "kind: Deployment")
			} else if !c.ours {
				if _, errs, code := p.dryRun(t); code != 0 || strings.Contains(errs, "--reset-values") {
					t.Errorf("the dry run: exit %d: %s", code, errs)
				}
			}
			for _, line := range []string{"upgrade --reset-values", "upgrade", "install"} {
				before := len(p.applied)
				_, errs, _ := p.in(t, strings.Fields(line+" --skip-crds")...)
				if applied := len(p.applied) > before; applied != c.ours || strings.Contains(errs, "not this CLI") == c.ours {
					t.Errorf("isthmus %s applied objects: %v, want %v: %s", line, applied, c.ours, errs)
				}
			}
		})
	}
}

func TestUninstallNamesTheHelmRelease(t *testing.T) {
	p := &platform{release: "mesh", objects: map[string]string{"Deployment/isthmus-controlplane": `
metadata: {name: isthmus-controlplane, labels: {helm.toolkit.fluxcd.io/name: isthmus, helm.toolkit.fluxcd.io/namespace: flux-system}}`}}
	_, errs, _ := p.in(t, "uninstall", "--yes")
	if !strings.Contains(errs, "delete HelmRelease flux-system/isthmus") || strings.Contains(errs, "helm uninstall") {
		t.Errorf("uninstall printed: %s", errs)
	}
}
