// Package proxy implements `isthmus proxy`, which inspects Envoy, and `isthmus log`, which shares its syntax for log levels.
package proxy

import (
	"context"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// Commands returns the top-level commands of this package.
func Commands(g *command.Globals) []*cobra.Command {
	commands := []*cobra.Command{newProxy(g), newLog(g), newProfile(g)}
	// The names that people know from istioctl. Help lists them under isthmus proxy.
	for _, c := range []*cobra.Command{
		newProxyStatus(g, "proxy-status"), newProxyStatus(g, "ps"), newIstioProxyConfig(g, "proxy-config"), newIstioProxyConfig(g, "pc"),
	} {
		c.Hidden = true
		commands = append(commands, c)
	}
	return commands
}

func newIstioProxyConfig(g *command.Globals, use string) *cobra.Command {
	c := newProxyConfig(g, use)
	c.AddCommand(newProxyLog(g))
	return c
}

func newProxy(g *command.Globals) *cobra.Command {
	c := &cobra.Command{
		Use:   "proxy",
		Short: "Inspect this cluster's proxies",
		Long: `Name a proxy as NAME[.NAMESPACE], NAMESPACE/NAME or TYPE/NAME[.NAMESPACE], such as deployment/reviews or svc/reviews.
istioctl's spellings also work: proxy-status (ps), proxy-config (pc) and proxy-config log.`,
		Example: "  isthmus --context east proxy status\n  isthmus proxy-config cluster deployment/reviews -n shop",
	}
	config := newProxyConfig(g, "config")
	config.Aliases = []string{"pc"}
	c.AddCommand(newProxyStatus(g, "status"), config, newProxyLog(g))
	return c
}

// proxyDoc is one proxy of proxy status in JSON.
type proxyDoc struct {
	Instance  string        `json:"instance"`
	Kind      string        `json:"kind"`
	Version   string        `json:"version"`
	Connected bool          `json:"connected"`
	Clusters  *proxyTypeDoc `json:"clusters"`
	Listeners *proxyTypeDoc `json:"listeners"`
	Routes    *proxyTypeDoc `json:"routes"`
	Endpoints *proxyTypeDoc `json:"endpoints"`
	Secrets   *proxyTypeDoc `json:"secrets"`
	Nack      *string       `json:"nack"` // what the proxy refused last and still refuses; null if nothing
	// LoadedHosts is null unless the proxy is a sidecar that loads hosts on demand.
	LoadedHosts *uint32 `json:"loadedHosts"`
}

// proxyTypeDoc is how far a proxy is with one type of xDS resource; null: it is not known, as of the past.
type proxyTypeDoc struct {
	Synced  bool   `json:"synced"`
	Version string `json:"version"`
}

func newProxyStatus(g *command.Globals, use string) *cobra.Command {
	return g.Dated(&cobra.Command{
		Use:     use + " [NAME.NAMESPACE]",
		Short:   "Show whether each proxy is connected and synced",
		Example: "  isthmus --context east proxy status",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				response, err := cp.Mesh.ProxyStatus(ctx, &adminpb.ProxyStatusRequest{})
				if err != nil {
					return err
				}
				namespace := ""
				if use == "proxy-status" { // the older spellings ignore -n
					namespace = g.Namespace
				}
				proxies, err := selectProxies(ctx, g, cp, response.GetProxies(), args, namespace)
				if err != nil {
					return err
				}
				doc := terminal.NewList("ProxyList", terminal.Map(proxies, docOfProxy))
				names := terminal.Map(doc.Items, func(d proxyDoc) string { return "proxy/" + d.Instance })
				status, err := cp.Federation.Status(ctx, &adminpb.StatusRequest{})
				if err != nil {
					return err
				}
				defer reportOtherVersions(&g.Printer, status.GetVersion(), doc.Items)
				return g.Printer.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) { printProxies(p, doc.Items) }})
			})
		},
	})
}

// reportOtherVersions names the connected proxies that do not run the control plane's version.
func reportOtherVersions(p *terminal.Printer, controlPlane string, proxies []proxyDoc) {
	var names []string
	for _, p := range proxies {
		if p.Connected && p.Version != "" && p.Version != controlPlane {
			names = append(names, terminal.Clean(p.Instance))
		}
	}
	if len(names) > 0 {
		p.Progressf("the control plane is version %s; restart these proxies to match it: %s", terminal.Clean(controlPlane), hint.Several(names, 10))
	}
}

func docOfProxy(p *adminpb.Proxy) proxyDoc {
	of := func(t *adminpb.ProxyType) *proxyTypeDoc {
		if t == nil {
			return nil
		}
		return &proxyTypeDoc{t.GetSynced(), t.GetVersion()}
	}
	var loaded *uint32
	if p.GetOnDemand() {
		loaded = &p.LoadedHosts
	}
	return proxyDoc{LoadedHosts: loaded, Instance: p.GetInstance(), Kind: p.GetKind(), Version: p.GetVersion(), Connected: p.GetConnected(), Nack: terminal.Optional(p.GetNack()),
		Clusters: of(p.GetClusters()), Listeners: of(p.GetListeners()), Routes: of(p.GetRoutes()), Endpoints: of(p.GetEndpoints()), Secrets: of(p.GetSecrets())}
}

func printProxies(p *terminal.Printer, proxies []proxyDoc) {
	grid := terminal.NewGrid("INSTANCE", "KIND", "VERSION", "CONNECTED", "CLUSTERS", "LISTENERS", "ROUTES", "ENDPOINTS", "SECRETS", "REJECTED").
		Optional("KIND", "VERSION")
	for _, proxy := range proxies {
		connected := terminal.Cell{Text: "yes", Color: terminal.Green}
		if !proxy.Connected {
			connected = terminal.Cell{Text: "no", Color: terminal.Red}
		}
		row := []terminal.Cell{{Text: proxy.Instance}, {Text: proxy.Kind}, {Text: proxy.Version}, connected}
		for _, t := range []*proxyTypeDoc{proxy.Clusters, proxy.Listeners, proxy.Routes, proxy.Endpoints, proxy.Secrets} {
			cell := terminal.Cell{Text: "synced", Color: terminal.Green}
			switch {
			case t == nil:
				cell = terminal.Cell{}
			case !t.Synced:
				cell = terminal.Cell{Text: "stale", Color: terminal.Yellow}
			}
			if p.Format == terminal.Wide && t != nil && t.Version != "" {
				cell.Text += " " + t.Version
			}
			row = append(row, cell)
		}
		refused := terminal.Cell{}
		if proxy.Nack != nil {
			refused = terminal.Cell{Text: *proxy.Nack, Color: terminal.Red}
		}
		grid.Cells(append(row, refused)...)
	}
	grid.Print(p, "no proxies")
}
