package cli

import (
	"context"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/internal/output"
	"isthmus.dev/isthmus/internal/several"
)

func newProxy(g *Globals) *cobra.Command {
	c := &cobra.Command{Use: "proxy", Short: "Inspect this cluster's proxies", Example: "  isthmus --context east proxy status"}
	config := newProxyConfig(g, "config")
	config.Aliases = []string{"pc"}
	c.AddCommand(newProxyStatus(g, "status"), config, newProxyLog(g))
	return c
}

// newProxyShort are the names that people know from istioctl; help shows the long ones.
func newProxyShort(g *Globals) []*cobra.Command {
	short := []*cobra.Command{newProxyStatus(g, "ps"), newProxyConfig(g, "pc")}
	for _, c := range short {
		c.Hidden = true
	}
	return short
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
}

// proxyTypeDoc is how far a proxy is with one type of xDS resource; null: it is not known, as of the past.
type proxyTypeDoc struct {
	Synced  bool   `json:"synced"`
	Version string `json:"version"`
}

func newProxyStatus(g *Globals, use string) *cobra.Command {
	return g.dated(&cobra.Command{
		Use:     use,
		Short:   "Show whether each proxy is connected and synced",
		Example: "  isthmus --context east proxy status",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return g.with(c.Context(), func(ctx context.Context, cp client) error {
				response, err := cp.mesh.ProxyStatus(ctx, &admin.ProxyStatusRequest{})
				if err != nil {
					return err
				}
				doc := listDoc[proxyDoc]{apiVersion, "ProxyList", []proxyDoc{}}
				var names []string
				for _, p := range response.GetProxies() {
					doc.Items = append(doc.Items, docOfProxy(p))
					names = append(names, "proxy/"+p.GetInstance())
				}
				status, err := cp.federation.Status(ctx, &admin.StatusRequest{})
				if err != nil {
					return err
				}
				defer g.reportOtherVersions(status.GetVersion(), doc.Items)
				return g.Printer.Print(output.View{Doc: doc, Names: names, Text: func(p *output.Printer) { printProxies(p, doc.Items) }})
			})
		},
	})
}

// reportOtherVersions names the connected proxies that do not run the control plane's version.
func (g *Globals) reportOtherVersions(controlPlane string, proxies []proxyDoc) {
	var names []string
	for _, p := range proxies {
		if p.Connected && p.Version != "" && p.Version != controlPlane {
			names = append(names, output.Clean(p.Instance))
		}
	}
	if len(names) > 0 {
		g.Printer.Progressf("the control plane is version %s; restart these proxies to match it: %s", output.Clean(controlPlane), several.Of(names, 10))
	}
}

func docOfProxy(p *admin.Proxy) proxyDoc {
	of := func(t *admin.ProxyType) *proxyTypeDoc {
		if t == nil {
			return nil
		}
		return &proxyTypeDoc{t.GetSynced(), t.GetVersion()}
	}
	doc := proxyDoc{Instance: p.GetInstance(), Kind: p.GetKind(), Version: p.GetVersion(), Connected: p.GetConnected(),
		Clusters: of(p.GetClusters()), Listeners: of(p.GetListeners()), Routes: of(p.GetRoutes()), Endpoints: of(p.GetEndpoints()), Secrets: of(p.GetSecrets())}
	if nack := p.GetNack(); nack != "" {
		doc.Nack = &nack
	}
	return doc
}

func printProxies(p *output.Printer, proxies []proxyDoc) {
	grid := output.NewGrid("INSTANCE", "KIND", "VERSION", "CONNECTED", "CLUSTERS", "LISTENERS", "ROUTES", "ENDPOINTS", "SECRETS", "REJECTED")
	for _, proxy := range proxies {
		connected := output.Cell{Text: "yes", Color: output.Green}
		if !proxy.Connected {
			connected = output.Cell{Text: "no", Color: output.Red}
		}
		row := []output.Cell{{Text: proxy.Instance}, {Text: proxy.Kind}, {Text: proxy.Version}, connected}
		for _, t := range []*proxyTypeDoc{proxy.Clusters, proxy.Listeners, proxy.Routes, proxy.Endpoints, proxy.Secrets} {
			cell := output.Cell{Text: "synced", Color: output.Green}
			switch {
			case t == nil:
				cell = output.Cell{}
			case !t.Synced:
				cell = output.Cell{Text: "stale", Color: output.Yellow}
			}
			if p.Format == output.Wide && t != nil && t.Version != "" {
				cell.Text += " " + t.Version
			}
			row = append(row, cell)
		}
		refused := output.Cell{}
		if proxy.Nack != nil {
			refused = output.Cell{Text: *proxy.Nack, Color: output.Red}
		}
		grid.Cells(append(row, refused)...)
	}
	grid.Print(p, "no proxies")
}
