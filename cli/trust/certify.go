package trust

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/crosscert"
)

// certifiedFor outlasts a move. Istio has no revocation, so the certificate should not outlast it by much.
const certifiedFor = 365 * 24 * time.Hour

const signElsewhere = "have Istio's root CA sign the output of 'isthmus trust root csr', and pass the result to 'isthmus trust root import'"

func newRootCertify(g *command.Globals) *cobra.Command {
	c := &cobra.Command{
		Use:   "certify",
		Short: "Have Istio's CA certify the root CA",
		Long: `Signs the root CA with the key of Istio's CA and imports the certificate, so that Istio's proxies accept
Isthmus's. The key comes from the Secret cacerts or istio-ca-secret, and stays in this command's memory.
The certificate lasts a year, and permits only the federation's SPIFFE IDs. Run the command again to
renew it, and when a rotation waits for a certificate. It never replaces another CA's certificate.
Run it on the authority cluster.`,
		Example: "  isthmus --context east trust root certify",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if !g.InKubernetes() {
				return hint.Wrap(exit.Usagef("no Kubernetes cluster selected"), "pass --context NAME")
			}
			cluster, err := g.OpenKubernetes()
			if err != nil {
				return err
			}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				ca, err := readIstioCA(ctx, cluster, istio.Namespaces(g.IstioNamespaces))
				if err != nil {
					return err
				}
				chain, err := ca.certify(ctx, cp, time.Now())
				if err != nil {
					return err
				}
				return importChain(ctx, g, cp.Roots, chain, false)
			})
		},
	}
	g.ReadsIstio(c)
	return c
}

// istioCA is the key with which istiod signs, and the certificates from its own up to the root.
type istioCA struct {
	key   any
	chain []*x509.Certificate
}

// readIstioCA returns the CA under the root that Istio's proxies trust. An earlier installation may have left another.
func readIstioCA(ctx context.Context, cluster command.Tunnel, namespaces []string) (*istioCA, error) {
	var problem error
	for _, namespace := range namespaces {
		published, err := cluster.Object(ctx, "v1", "ConfigMap", namespace, istio.RootMap)
		if err != nil {
			return nil, err
		}
		for _, name := range []string{"cacerts", "istio-ca-secret"} {
			secret, err := cluster.Object(ctx, "v1", "Secret", namespace, name)
			if err != nil {
				return nil, err
			}
			if secret == nil {
				continue
			}
			ca, err := parseIstioCA(secret, dataOf(published, istio.RootKey))
			if err == nil {
				return ca, nil
			}
			problem = cmp.Or(problem, fmt.Errorf("use Istio's CA in Secret %s/%s: %w", namespace, name, err))
		}
	}
	problem = cmp.Or(problem, fmt.Errorf("namespace %s has neither the Secret cacerts nor istio-ca-secret", namespaces[0]))
	return nil, hint.Wrap(hint.Code(problem, "invalid_certificate"), signElsewhere)
}

func dataOf(object map[string]any, key string) string {
	data, _ := object["data"].(map[string]any)
	value, _ := data[key].(string)
	return value
}

// parseIstioCA reads a Secret with Istio's keys or those of kubernetes.io/tls. roots is PEM.
func parseIstioCA(secret map[string]any, roots string) (*istioCA, error) {
	read := func(key, tlsKey string) []byte {
		value, _ := base64.StdEncoding.DecodeString(cmp.Or(dataOf(secret, key), dataOf(secret, tlsKey))) // the API server encodes it
		return value
	}
	pair, err := tls.X509KeyPair(read("ca-cert.pem", "tls.crt"), read("ca-key.pem", "tls.key"))
	if err != nil {
		return nil, err
	}
	options := x509.VerifyOptions{
		Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	}
	options.Roots.AppendCertsFromPEM([]byte(roots))
	options.Intermediates.AppendCertsFromPEM(read("cert-chain.pem", "tls.crt"))
	chains, err := pair.Leaf.Verify(options)
	if err != nil {
		return nil, fmt.Errorf("verify it against ConfigMap %s: %w", istio.RootMap, err)
	}
	const below = 2 // our root CA, and the cluster's intermediate CA
	if err := crosscert.Chain(chains[0]).Fits(below); err != nil {
		return nil, errors.New(err.Error()) // without its hint, which is for a corporate CA
	}
	return &istioCA{pair.PrivateKey, chains[0]}, nil
}

// certify returns the root CA's new certificate and its chain, in DER.
func (ca *istioCA) certify(ctx context.Context, cp command.Client, now time.Time) ([][]byte, error) {
	status, err := cp.Trust.TrustStatus(ctx, &adminpb.TrustStatusRequest{})
	if err != nil {
		return nil, err
	}
	for _, root := range status.GetRoots() {
		if len(root.GetChain()) > 0 && !command.CertifiedUnder(root, ca.chain) {
			err := fmt.Errorf("root %s is certified by another CA, %q", root.GetRootId(), root.GetChain()[0].GetIssuer())
			return nil, hint.Wrap(hint.Code(err, exit.CodeNotAllowed),
				"add the root CA to caCertificates in Istio's meshConfig; or, if no client needs that certificate, run isthmus trust root remove")
		}
	}
	response, err := cp.Roots.CreateRootCSR(ctx, &adminrpc.CreateRootCSRRequest{})
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(response.GetCsr())
	request, err := x509.ParseCertificateRequest(cmp.Or(block, &pem.Block{}).Bytes)
	if err != nil {
		return nil, fmt.Errorf("read the root CA's certificate request: %w", err)
	}
	template := &x509.Certificate{
		RawSubject: request.RawSubject, ExtraExtensions: request.Extensions, NotBefore: now.Add(-time.Hour),
		NotAfter: slices.MinFunc([]time.Time{now.Add(certifiedFor), ca.chain[0].NotAfter}, time.Time.Compare),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.chain[0], request.PublicKey, ca.key)
	if err != nil {
		return nil, fmt.Errorf("sign the root CA with Istio's key: %w", err)
	}
	return append([][]byte{der}, crosscert.DER(ca.chain)...), nil
}
