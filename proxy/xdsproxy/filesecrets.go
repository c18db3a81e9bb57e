package xdsproxy

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	proxyprotocolv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/proxy_protocol/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"

	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// filePollInterval is the time between two reads of the certificate files in use.
const filePollInterval = 5 * time.Second

// fileSecrets serves the certificate files and Kubernetes Secrets that DestinationRules name. It is owned by the Proxy's goroutine.
//
// Most proxies that receive such a cluster do not have its files. Withholding the secret is not enough: Envoy would delay other
// clusters while it waits, and would keep a secret whose file was removed. So Envoy gets a variant of the cluster that needs
// no secret and fails every handshake.
type fileSecrets struct {
	root     string // of the file system
	interval time.Duration
	log      *slog.Logger
	kube     kubeSecrets

	scanned  xds.State             // the configuration that clusters reflects
	clusters map[string][]string   // the secrets of those that use files, by name
	secrets  map[string]fileSecret // those that clusters use, by name
	reloaded bool                  // a secret has changed since the last publication
}

// fileCluster is a cluster that uses certificate files.
type fileCluster struct {
	secrets      []string
	open, closed xds.Resource // the variants with and without usable files
}

// fileSecret is the result of reading the files of one secret.
type fileSecret struct {
	resource xds.Resource
	failure  string // empty if resource is valid, or is still being read
}

func newFileSecrets(log *slog.Logger) *fileSecrets {
	return &fileSecrets{root: "/", interval: filePollInterval, log: log, clusters: map[string][]string{}}
}

// Steps add the secrets from files, and choose the variant of each cluster that uses them.
func (f *fileSecrets) Steps() []rewrite.Step {
	prepare := func(pass *rewrite.Pass) {
		if f.reloaded {
			pass.Redo(xds.ClusterType, slices.Collect(maps.Keys(f.clusters))...)
		}
		f.reloaded = false
	}
	return []rewrite.Step{{Source: f.withSecrets, Prepare: prepare, Each: rewrite.Funcs{xds.ClusterType: rewrite.Try(f.variant)}}}
}

func (f *fileSecrets) variant(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	if f.clusters[r.Name] == nil {
		return r, nil
	}
	c, err := newFileCluster(r)
	if slices.ContainsFunc(c.secrets, func(name string) bool { return f.secrets[name].failure != "" }) {
		return c.closed, err
	}
	return c.open, err
}

func (f *fileSecrets) withSecrets(state xds.State) xds.State {
	f.scan(state)
	var secrets []xds.Resource
	for _, s := range f.secrets {
		if s.resource.Version != "" {
			secrets = append(secrets, s.resource)
		}
	}
	return state.Apply(xds.SecretType, secrets, nil)
}

// scan inspects the clusters that changed since the last call, and reads the files that were not in use before.
func (f *fileSecrets) scan(state xds.State) {
	changed, removed := xds.Diff(f.scanned, state, xds.ClusterType)
	f.scanned = state
	if len(changed)+len(removed) == 0 {
		return
	}
	for _, name := range slices.Concat(changed, removed) {
		delete(f.clusters, name)
		r, _ := state.Get(xds.ClusterType, name)
		if !bytes.Contains(r.Body.GetValue(), []byte(xdsname.PodFilePrefix)) {
			continue
		}
		if c, err := newFileCluster(r); err != nil {
			f.log.Warn("cannot find the certificate files of a cluster", "resource", name, "err", err)
		} else if len(c.secrets) > 0 {
			f.clusters[name] = c.secrets
		}
	}
	used := map[string]fileSecret{}
	for _, secrets := range f.clusters {
		for _, name := range secrets {
			if s, known := f.secrets[name]; known {
				used[name] = s
			} else if _, read := used[name]; !read {
				used[name] = f.read(name)
			}
		}
	}
	f.secrets = used
	f.kube.want(maps.Keys(used))
}

// reload reads all files in use again, and reports whether Envoy needs an update.
func (f *fileSecrets) reload() (changed bool) {
	for name, before := range f.secrets {
		f.secrets[name] = f.read(name)
		changed = changed || f.secrets[name].resource.Version != before.resource.Version || f.secrets[name].failure != before.failure
	}
	f.reloaded = f.reloaded || changed
	return changed
}

// read reads the files of one secret, and logs a result that differs from the previous one.
func (f *fileSecrets) read(name string) fileSecret {
	r, err := f.load(name)
	before := f.secrets[name]
	if err != nil && before.resource.Version != "" { // a rotation may have come between the certificate and the key
		r, err = f.load(name)
	}
	if err != nil {
		if err.Error() != before.failure {
			users := slices.DeleteFunc(slices.Sorted(maps.Keys(f.clusters)), func(c string) bool { return !slices.Contains(f.clusters[c], name) })
			f.log.Warn("cannot use a certificate file or Secret of a DestinationRule; connections to its host fail", "resources", users, "err", err)
		}
		return fileSecret{failure: err.Error()}
	}
	if r.Version != before.resource.Version {
		f.log.Info("loaded certificate files", "secret", name)
	}
	return fileSecret{resource: r}
}

func (f *fileSecrets) load(name string) (xds.Resource, error) {
	if kubernetesNames(name) != nil {
		return f.kube.resource(name)
	}
	return readFileSecret(f.root, name)
}

// newFileCluster finds the file secrets of a cluster and builds both of its variants.
func newFileCluster(r xds.Resource) (out fileCluster, err error) {
	var c clusterv3.Cluster
	if err := r.Body.UnmarshalTo(&c); err != nil {
		return out, err
	}
	variant := func(edit func(*tlsv3.CommonTlsContext)) (xds.Resource, error) {
		if err := editTLS(c.TransportSocket, edit); err != nil {
			return xds.Resource{}, err
		}
		return xds.New(r.Name, &c)
	}
	out.open, err = variant(func(t *tlsv3.CommonTlsContext) {
		for _, s := range append(slices.Clone(t.TlsCertificateSdsSecretConfigs), t.GetCombinedValidationContext().GetValidationContextSdsSecretConfig()) {
			if strings.HasPrefix(s.GetName(), xdsname.PodFilePrefix) && s.SdsConfig != nil {
				out.secrets = append(out.secrets, s.Name)
				s.SdsConfig.InitialFetchTimeout = nil // it is for agents that never serve the secret
				if kubernetesNames(s.Name) != nil {
					s.SdsConfig.InitialFetchTimeout = durationpb.New(secretWait)
				}
			}
		}
	})
	if err != nil {
		return out, err
	}
	out.closed, err = variant(func(t *tlsv3.CommonTlsContext) {
		t.TlsCertificateSdsSecretConfigs = nil
		t.ValidationContextType = &tlsv3.CommonTlsContext_ValidationContext{ValidationContext: &tlsv3.CertificateValidationContext{
			VerifyCertificateHash: []string{strings.Repeat("0", 64)}, // no certificate has this SHA-256 hash
		}}
	})
	return out, err
}

// editTLS changes the TLS context of a transport socket, which may be wrapped in the PROXY protocol.
func editTLS(socket *corev3.TransportSocket, edit func(*tlsv3.CommonTlsContext)) error {
	config, err := socket.GetTypedConfig().UnmarshalNew()
	if err != nil {
		return fmt.Errorf("transport socket: %w", err)
	}
	switch config := config.(type) {
	case *proxyprotocolv3.ProxyProtocolUpstreamTransport:
		if err := editTLS(config.TransportSocket, edit); err != nil {
			return err
		}
	case *tlsv3.UpstreamTlsContext:
		if config.CommonTlsContext != nil {
			edit(config.CommonTlsContext)
		}
	}
	return anypb.MarshalFrom(socket.GetTypedConfig(), config, proto.MarshalOptions{Deterministic: true})
}
