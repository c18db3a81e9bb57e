package etcd

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/limits"
	"isthmus.dev/isthmus/trust/ca"
)

const (
	// defaultQuota is that of an etcd without --quota-backend-bytes.
	defaultQuota = 2 << 30
	// maxMetrics limits what is read of a member's metrics, which are about 200 kB.
	maxMetrics = 8 << 20
)

// Limits returns the expiry of an external cluster's certificates, and each member's use of its quota.
func (c ExternalConfig) Limits(ctx context.Context, client *clientv3.Client) []limits.Reading {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	members, statuses := make([]member, len(c.Endpoints)), make([]*clientv3.StatusResponse, len(c.Endpoints))
	var requests sync.WaitGroup
	for i, endpoint := range c.Endpoints {
		requests.Go(func() { members[i] = c.visit(ctx, endpoint) })
		requests.Go(func() { statuses[i], _ = client.Status(ctx, endpoint) }) // Health reports a member that is down
	}
	requests.Wait()
	readings := c.certificates(members)
	for i, status := range statuses {
		if status == nil {
			continue
		}
		name, quota := c.Endpoints[i], status.DbSizeQuota
		if quota == 0 { // before etcd 3.6, only the metrics have it
			quota = members[i].quota
		}
		if quota == 0 {
			name, quota = name+", assuming the default quota", defaultQuota
		}
		if quota < 0 { // disabled
			continue
		}
		used := status.DbSize
		if slices.ContainsFunc(status.Errors, func(alarm string) bool { return strings.Contains(alarm, "NOSPACE") }) {
			used = max(used, quota)
		}
		readings = append(readings, limits.ExternalEtcd.Of(name, used, quota))
	}
	return readings
}

// member is what a new connection to an endpoint shows. The client's own connections may be older than a renewal.
type member struct {
	endpoint  string
	presented []*x509.Certificate
	root      *x509.Certificate // nil unless presented was verified
	quota     int64             // 0 if unknown
}

func (c ExternalConfig) visit(ctx context.Context, endpoint string) member {
	m := member{endpoint: endpoint}
	config, err := c.readTLS()
	if err != nil { // CheckFiles reports that
		return m
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(endpoint, "/")+"/metrics", nil)
	if err != nil {
		return m
	}
	response, err := (&http.Transport{TLSClientConfig: config, DisableKeepAlives: true}).RoundTrip(request)
	if rejected, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		m.presented = rejected.UnverifiedCertificates
	}
	if err != nil {
		return m
	}
	defer func() { _ = response.Body.Close() }()
	chain := response.TLS.VerifiedChains[0]
	m.presented, m.root = chain[:max(len(chain)-1, 1)], chain[len(chain)-1]
	for lines := bufio.NewScanner(io.LimitReader(response.Body, maxMetrics)); lines.Scan(); {
		if text, ok := strings.CutPrefix(lines.Text(), "etcd_server_quota_backend_bytes "); ok {
			quota, _ := strconv.ParseFloat(text, 64) // 0 after an error
			m.quota = int64(quota)
		}
	}
	return m
}

// certificates returns the readings of the client's chain, the members' chains and the CA.
func (c ExternalConfig) certificates(members []member) (readings []limits.Reading) {
	if chain := certificatesIn(c.Cert); len(chain) > 0 {
		readings = append(readings, limits.EtcdClientCertificate.Chain(c.Cert, chain...))
	}
	var roots []*x509.Certificate
	for _, m := range members {
		if len(m.presented) > 0 {
			readings = append(readings, limits.EtcdServerCertificate.Chain(m.endpoint, m.presented...))
		}
		if m.root != nil {
			roots = append(roots, m.root)
		}
	}
	if len(roots) > 0 {
		return append(readings, limits.EtcdCA.Chain(c.CA, roots...))
	}
	if cas := certificatesIn(c.CA); len(cas) > 0 {
		return append(readings, limits.EtcdCA.Bundle(c.CA, cas...))
	}
	return readings
}

// certificatesIn returns the certificates of a PEM file that can be read.
func certificatesIn(path string) []*x509.Certificate {
	text, _ := os.ReadFile(path) // CheckFiles reports an error
	return ca.CertificatesIn(text)
}

// expired returns an error if a certificate that the connection needs has expired. gRPC would report only a timeout.
func (c ExternalConfig) expired(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	members := make([]member, len(c.Endpoints))
	var requests sync.WaitGroup
	for i, endpoint := range c.Endpoints {
		requests.Go(func() { members[i] = c.visit(ctx, endpoint) })
	}
	requests.Wait()
	for _, r := range c.certificates(members) {
		if now := time.Now(); r.Reached(now) {
			return hint.Wrap(hint.Code(errors.New(r.Describe(now)), "etcd_certificate_expired"), r.Limit.Fix)
		}
	}
	return nil
}
