package translate_test

import (
	"crypto/x509"
	"encoding/base64"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
)

// trustOnlyMembers gives the proxies that start from now on a local trust anchor instead of the CA, as a control plane does.
func (l *lab) trustOnlyMembers() {
	var hosts []mesh.TrustDomain
	for _, m := range l.members {
		hosts = append(hosts, mesh.TrustDomainOf(m.Name, testFederation))
	}
	anchors, err := anchor.Make([]*x509.Certificate{l.ca.cert}, hosts, time.Now())
	if err != nil {
		l.t.Fatal(err)
	}
	l.ca.pem = base64.StdEncoding.EncodeToString(anchors)
}
