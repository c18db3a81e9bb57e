package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
)

// controlPlanePatience limits the wait for the running control plane, which an upgrade may be meant to repair.
const controlPlanePatience = 30 * time.Second

// installedRelease returns the latest release that the installed chart includes, or 0 if nothing is installed. It fails for an
// unsupported one. A chart from a source tree names no release; if it is too old, so are its gateways, which admitUpgrade finds.
func installedRelease(ctx context.Context, platform command.Platform) (int, error) {
	deployment, err := readObject(ctx, platform, "apps/v1", "Deployment", chart.Namespace, "isthmus-controlplane")
	if err != nil || deployment.Metadata.Name == "" {
		return 0, err
	}
	release, known := version.ReleaseOf(deployment.Metadata.Labels["app.kubernetes.io/version"])
	if !known {
		return version.Release - 1, nil
	}
	return release, version.Check("the installation", release)
}

// admitUpgrade fails if this release would stop serving part of an existing installation, or deny traffic that it allows today.
// documents are the new manifests, or nil if another tool renders them.
func admitUpgrade(ctx context.Context, g *command.Globals, platform command.Platform, documents []byte) error {
	if release, err := installedRelease(ctx, platform); err != nil || release == 0 {
		return err
	}
	deployment := renderedControlPlane(documents)
	if deployment == nil {
		var err error
		if deployment, err = platform.Object(ctx, "apps/v1", "Deployment", chart.Namespace, "isthmus-controlplane"); err != nil {
			return err
		}
	}
	asking, cancel := context.WithTimeout(ctx, controlPlanePatience)
	defer cancel()
	var proxies *adminpb.ProxyStatusResponse
	var checks *adminpb.CheckResponse
	var header metadata.MD
	g.Kubernetes.Current = true
	err := command.Connected(asking, g, func(ctx context.Context, cp command.Client) (err error) {
		if proxies, err = cp.Mesh.ProxyStatus(ctx, &adminpb.ProxyStatusRequest{}, grpc.Header(&header)); err != nil {
			return err
		}
		checks, err = cp.Mesh.Check(ctx, &adminpb.CheckRequest{})
		return err
	})
	if err != nil {
		warn(&g.Printer, "cannot check for older proxies and weaker defaults: "+err.Error(), "run isthmus check after the upgrade")
	}
	var policies []mesh.Finding
	if reader, ok := platform.(command.PolicyReader); ok && err == nil && rpcerror.ServerRelease(header) < version.Release { // until: 10
		if policies, err = reader.DenyingPlaintext(ctx); err != nil {
			return fmt.Errorf("check the policies for plaintext clients: %w", err)
		}
	}
	return cmp.Or(olderProxies(deployment, proxies.GetProxies()), weakerDefaults(deployment, checks.GetChecks(), policies))
}

// olderProxies fails if a connected proxy, or a pin of the control plane's Deployment, is of an unsupported release.
func olderProxies(deployment map[string]any, proxies []*adminpb.Proxy) error {
	var older []string
	note := func(name, build string) {
		if release, known := version.ReleaseOf(build); known && !version.Supports(release) {
			older = append(older, fmt.Sprintf("%s (%s)", name, version.Name(release)))
		}
	}
	_, pins := injectedBy(deployment)
	rows := pins.Rows()
	for _, namespace := range slices.Sorted(maps.Keys(rows)) {
		note(fmt.Sprintf("the pin proxy.tags[%q]", namespace), rows[namespace])
	}
	for _, p := range proxies {
		if p.GetConnected() {
			note("proxy "+p.GetInstance(), p.GetVersion())
		}
	}
	if len(older) == 0 {
		return nil
	}
	err := fmt.Errorf("release %s would not serve %s", version.Name(version.Release), hint.Several(older, 10))
	return hint.Wrapf(hint.Code(err, version.CodeUnsupported),
		"with release %s installed, remove such pins, restart those pods and upgrade those machines; isthmus proxy status lists every version",
		version.Name(version.Release-1))
}

// weakerDefaults fails if the checks of 0.8.0 report that something relies on a default of the release that set up the cluster,
// or if policies would start to deny plaintext clients.
//
// until: 10, because only 0.8.0 has such defaults
func weakerDefaults(deployment map[string]any, checks []*adminpb.Check, policies []mesh.Finding) error {
	adminChosen := slices.ContainsFunc(argsOf(deployment), func(arg string) bool {
		return strings.HasPrefix(arg, "--require-admin-permission")
	})
	var denied, choices []string
	for _, c := range checks {
		var choice string
		switch id := c.GetId(); {
		case id == "strict-guards":
			choice = "strictGuards: true in MeshSettings (false keeps the paths open)"
		case id == "edge-trust":
			choice = "trustEdge: false in MeshSettings (true keeps admitting edge proxies)"
		case id == "guards" && strings.HasSuffix(c.GetHint(), "requireGuards: true in MeshSettings"): // nothing else tells the cases apart
			choice = "requireGuards: true in MeshSettings (false keeps admitting the pods)"
		case id == "admin-permission" && !adminChosen:
			choice = "the Helm value controlPlane.requireAdminPermission=true (false keeps allowing every user)"
		default:
			continue
		}
		denied, choices = append(denied, c.GetMessage()), append(choices, choice)
	}
	if len(policies) > 0 {
		names := slices.Compact(terminal.Map(policies, func(f mesh.Finding) string { return f.Object }))
		denied = append(denied, "plaintext clients evade the identities that these policies deny, and would be denied: "+hint.Several(names, 20))
		choices = append(choices, "spec.mtls.mode: STRICT in a PeerAuthentication for their workloads (PERMISSIVE keeps allowing those clients)")
	}
	if len(denied) == 0 {
		return nil
	}
	err := errors.New("this cluster relies on weaker defaults, which the upgrade would end: " + strings.Join(denied, ". Also, "))
	return hint.Wrap(hint.Code(err, "weaker_default"), "correct what would be denied, and set "+strings.Join(choices, ", and ")+
		"; see docs/operations/upgrade.md#weaker-defaults")
}
