// Package migrate plans a move from Istio. It converts Istio's meshConfig to MeshSettings (convert.go), finds the protections that
// a cluster's MeshSettings lacks (compare.go), runs the injector over each workload (workloads.go), analyzes the state after the move
// (after.go, surroundings.go), and lists the commands that lead there (steps.go, removal.go). It reads and changes nothing itself.
// values.go and ingress.go account for Istio's Helm values and its gateways, and owners.go finds the tools that manage an object.
// For an Istio that spans clusters (links.go), group.go combines the clusters' plans, with flat.go, exposure.go, exports.go and
// groupsteps.go.
package migrate

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// The codes of findings, which mesh.Codes describes.
const (
	codeProtection = "ISM0140"
	codeUnreadable = "ISM0141"
	codeRevisions  = "ISM0142"
	codeTrust      = "ISM0143"
	codeWorkload   = "ISM0144"
	codeNamespace  = "ISM0145"

	codePod           = "ISM0146"
	codeNetworkPolicy = "ISM0147"
	codeDifference    = "ISM0148"
	codeMonitor       = "ISM0149"
	codeOtherMesh     = "ISM0170"
	codeInjector      = "ISM0171"
	codeValue         = "ISM0173"

	codeSpans  = "ISM0180"
	codeLayout = "ISM0181"
	codeAcross = "ISM0182"
)

const (
	applySettings = "isthmus migrate -o yaml | kubectl apply -f -"
	nameNamespace = "if istiod runs in another namespace, name it with --istio-namespace; never name a tenant's namespace"
	settingsID    = "MeshSettings " + mesh.SystemNamespace + "/default"
)

// Comparison is Istio's configuration compared with MeshSettings.
type Comparison struct {
	// Problems must be corrected in Istio or in RBAC. Its warnings are settings that are not carried over.
	Problems []mesh.Finding
	// Gaps are the errors that applying [Comparison.Settings] corrects.
	Gaps []mesh.Finding

	in        istio.Configuration
	revisions []*revision
	// stored is the MeshSettings object, and have is what its spec means.
	stored fields
	have   *rule.Mesh
	// spec is the stored spec, with Istio's settings added.
	spec fields
	// roots are Istio's root certificates that have not expired, in DER. rootProblem says why there is none.
	roots       [][]byte
	rootProblem *mesh.Finding
}

// Compare compares every meshConfig with MeshSettings and with the first meshConfig.
func Compare(in istio.Configuration, now time.Time) *Comparison {
	c := &Comparison{in: in}
	c.revisions, c.Problems = revisionsOf(in)
	_ = json.Unmarshal(in.Settings, &c.stored) // nil without a MeshSettings
	storedSpec, _ := c.stored["spec"].(fields)
	c.spec = camelCased(storedSpec)
	c.have, _ = compile(c.spec)
	storedSpec = c.spec
	if err := in.Unlisted; err != nil {
		c.Problems = append(c.Problems, unknown("Istio's meshConfig", err.Error()))
	}
	c.warnOfNamespaces()
	if err := in.SettingsErr; err != nil && len(in.MeshConfigs) > 0 {
		c.Problems = append(c.Problems, unknown("the Isthmus installation", err.Error()))
	}
	for _, r := range c.revisions {
		c.Problems = append(append(c.Problems, r.dropped...), disagreements(c.revisions[0], r)...)
		c.spec = merged(r.spec, c.spec)
		for _, g := range gaps(r, storedSpec, c.have) {
			c.spec = merged(c.spec, with(nil, g.path, g.value))
			if in.SettingsErr == nil {
				c.Gaps = append(c.Gaps, g.finding(r))
			}
		}
	}
	c.readRoots(now)
	if c.have.Istio != nil && len(c.revisions) > 0 {
		c.compareTrust()
	}
	return c
}

// warnOfNamespaces reports signs that Istio is not where it was read. A tenant can cause them, so they block nothing.
func (c *Comparison) warnOfNamespaces() {
	f := mesh.Finding{Code: codeNamespace, Level: mesh.LevelWarning, Fix: nameNamespace}
	switch {
	case len(c.in.Named) > 0 && len(c.in.MeshConfigs) == 0:
		f.Message = "no meshConfig was found in namespace " + strings.Join(c.in.Named, ", ")
	case len(c.in.Named) == 0 && len(c.in.Ignored) > 0:
		f.Message = "a meshConfig outside Istio's namespace is ignored, with its protections: " + hint.Several(c.in.Ignored, 3)
	default:
		return
	}
	c.Problems = append(c.Problems, f)
}

// unknown reports something that the user may not read. The cluster may have no Istio, so it is only a warning.
func unknown(what, why string) mesh.Finding {
	return mesh.Finding{
		Code: codeUnreadable, Level: mesh.LevelWarning, Message: "cannot check " + what + ": " + why,
		Fix: "if the cluster runs Istio, repeat the command as a user who may read ConfigMaps, pods and mesh objects in all namespaces",
	}
}

// Findings returns all findings.
func (c *Comparison) Findings() []mesh.Finding { return slices.Concat(c.Problems, c.Gaps) }

// NameConflict returns an error if the federation's name would turn trustIstio off, and otherwise nil.
func (c *Comparison) NameConflict() *mesh.Finding {
	_, federation, _ := strings.Cut(c.in.TrustDomain, ".")
	for _, r := range c.revisions {
		if istiotrust.Covers(federation, r.domain()) {
			return new(r.finding(codeTrust, "trustDomain",
				"Istio's trust domain "+r.domain()+" is within the federation's name "+federation+", so the two meshes cannot trust each other",
				"create the federation with a name that Istio's trust domain does not end with"))
		}
	}
	return nil
}

// TrustsIstio reports whether the stored MeshSettings has trustIstio.
func (c *Comparison) TrustsIstio() bool { return c.have.Istio != nil }

// Settings returns the stored MeshSettings with Istio's settings added. It does not add trustIstio.
func (c *Comparison) Settings() map[string]any { return c.object(c.spec) }

// object keeps the stored labels and annotations, some of which are settings.
func (c *Comparison) object(spec fields) fields {
	out := settingsObject(spec)
	for _, path := range []string{"metadata.labels", "metadata.annotations"} {
		keys, _ := at(c.stored, path).(fields)
		keys = maps.Clone(keys)
		if delete(keys, "kubectl.kubernetes.io/last-applied-configuration"); len(keys) > 0 {
			out = with(out, path, keys)
		}
	}
	return out
}

// gap is a protection that MeshSettings lacks, with the value that restores it.
type gap struct {
	path   string
	value  any
	effect string
}

func (g gap) finding(r *revision) mesh.Finding {
	value, _ := json.Marshal(g.value) // decoded JSON always encodes
	path := g.path
	if path == aliasesKey && slices.Contains(g.value.([]any), any(r.domain())) {
		path = "trustDomain"
	}
	return r.finding(codeProtection, path, "MeshSettings lacks this setting of Istio's meshConfig, so "+g.effect,
		fmt.Sprintf("in %s, set spec.%s to %s; 'isthmus migrate -o yaml' prints the whole object", settingsID, g.path, value))
}

// comparedByStrictness are the fields in which MeshSettings may be stricter than Istio.
var comparedByStrictness = []string{
	"rootNamespace", "outboundTrafficPolicy", "pathNormalization", aliasesKey,
	"defaultServiceExportTo", "defaultVirtualServiceExportTo", "defaultDestinationRuleExportTo",
}

// gaps returns the protections of a revision that a spec lacks. have is the compiled spec.
func gaps(r *revision, spec fields, have *rule.Mesh) (out []gap) {
	want := r.compiled
	lacks := func(missing bool, path, effect string) {
		if missing {
			out = append(out, gap{path, at(r.spec, path), effect})
		}
	}
	if root := cmp.Or(want.Root, mesh.IstioNamespace); !slices.Contains(have.Roots(), root) {
		out = append(out, gap{"rootNamespace", root, "the mesh-wide policies in " + root + " apply only to that namespace"})
	}
	if want.Closed && !have.Closed {
		out = append(out, gap{"outboundTrafficPolicy", fields{"mode": "REGISTRY_ONLY"}, "workloads can reach hosts that no service lists"})
	}
	lacks(want.Paths.MergeSlashes && !have.Paths.MergeSlashes || want.Paths.DecodeSlashes && !have.Paths.DecodeSlashes,
		"pathNormalization", "routes, ALLOW rules and applications get doubled and encoded slashes as they were sent")
	lacks(!subset(want.Aliases, have.Aliases), aliasesKey, "principals in these trust domains match no workload, also in DENY rules")
	const wider = "objects without exportTo are visible in more namespaces"
	lacks(!narrower(have.Exports.Services, want.Exports.Services), "defaultServiceExportTo", wider)
	lacks(!narrower(have.Exports.Traffic, want.Exports.Traffic), "defaultVirtualServiceExportTo", wider)
	lacks(!narrower(have.Exports.Policies, want.Exports.Policies), "defaultDestinationRuleExportTo", wider)
	for _, provider := range list(r.spec, providersKey) {
		if a := want.Authorizers[text(provider, "name")]; a != nil && !sameAuthorizer(a, have.Authorizers[a.Name]) {
			out = append(out, gap{providersKey, []any{provider}, "CUSTOM policies do not use the external authorizer " + a.Name + " as in Istio"})
		}
	}
	// Any other protection is missing if adding it changes what the spec means.
	for _, path := range leaves(r.spec, "") {
		if top, _, _ := strings.Cut(path, "."); protects(path) && !slices.Contains(comparedByStrictness, top) {
			added, _ := compile(merged(spec, with(nil, path, at(r.spec, path))))
			lacks(!reflect.DeepEqual(added, have), path, "proxies can accept traffic that Istio's deny")
		}
	}
	return out
}

func subset(some, all []string) bool {
	return !slices.ContainsFunc(some, func(s string) bool { return !slices.Contains(all, s) })
}

// narrower reports whether a exports to no namespace that b does not.
func narrower(a, b rule.ExportTo) bool {
	toAll := func(e rule.ExportTo) bool { return len(e) == 0 || slices.Contains(e, "*") }
	return toAll(b) || !toAll(a) && subset(a, append(slices.Clone(b), "~"))
}

func sameAuthorizer(a, b *rule.Authorizer) bool {
	return b != nil && a.Server.Host == b.Server.Host && a.Server.Port == b.Server.Port && a.Namespace == b.Namespace &&
		bytes.Equal(a.HTTP, b.HTTP)
}

// disagreements returns a finding if one of two revisions has a protection that the other lacks.
func disagreements(first, r *revision) []mesh.Finding {
	if r == first {
		return nil
	}
	var paths []string
	if r.domain() != first.domain() {
		paths = append(paths, "trustDomain")
	}
	for _, g := range slices.Concat(gaps(first, r.spec, r.compiled), gaps(r, first.spec, first.compiled)) {
		paths = append(paths, g.path)
	}
	if paths = slices.Compact(slices.Sorted(slices.Values(paths))); len(paths) == 0 {
		return nil
	}
	return []mesh.Finding{r.finding(codeRevisions, "", "this meshConfig and that of "+first.ID()+" differ in "+strings.Join(paths, ", "),
		"a cluster has one MeshSettings; give both revisions the same values, or remove the one that is no longer used")}
}

func (c *Comparison) readRoots(now time.Time) {
	root := c.in.Root
	if root == nil {
		return
	}
	problem := func(message, fix string) {
		f := findingAt(*root, codeTrust, istio.RootKey, message, fix)
		c.rootProblem = &f
	}
	all, err := istiotrust.ParseRoots(root.Text)
	if err = cmp.Or(root.Err, err); err != nil {
		problem("cannot read Istio's root certificate: "+err.Error(), "check your RBAC permissions, and that istiod has written this ConfigMap")
		return
	}
	var last time.Time
	for _, der := range all {
		certificate, _ := x509.ParseCertificate(der) // ParseRoots has accepted it
		if certificate.NotAfter.After(now) {
			c.roots = append(c.roots, der)
		} else if certificate.NotAfter.After(last) {
			last = certificate.NotAfter
		}
	}
	if len(c.roots) == 0 {
		problem("Istio's root certificate expired on "+last.UTC().Format(time.DateOnly), "renew it in Istio, then run: "+applySettings)
	}
}

// compareTrust compares a stored trustIstio with Istio's trust domain and roots.
func (c *Comparison) compareTrust() {
	trusted, r := c.have.Istio, c.revisions[0]
	if c.rootProblem != nil {
		c.Problems = append(c.Problems, *c.rootProblem)
	}
	if trusted.Domain != r.domain() {
		c.Gaps = append(c.Gaps, r.finding(codeTrust, "trustDomain",
			fmt.Sprintf("Istio's trust domain is %s, but trustIstio in MeshSettings names %s", r.domain(), trusted.Domain), applySettings))
	}
	for _, root := range c.roots {
		if !slices.ContainsFunc(trusted.Roots, func(der []byte) bool { return bytes.Equal(der, root) }) {
			c.Gaps = append(c.Gaps, findingAt(*c.in.Root, codeTrust, istio.RootKey,
				"Istio's root certificate was replaced or added to: trustIstio in MeshSettings does not list it", applySettings))
			return
		}
	}
}

// trusting returns the spec with trustIstio for Istio's current roots. If they are unknown, the stored setting stays.
func (c *Comparison) trusting() fields {
	if len(c.roots) == 0 || len(c.revisions) == 0 {
		return c.spec
	}
	var texts []any
	for _, der := range c.roots {
		texts = append(texts, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	}
	return with(c.spec, settings.TrustIstio.Field, fields{c.revisions[0].domain(): texts})
}
