package join

import (
	"crypto/tls"

	"isthmus.dev/isthmus/api/peer/joinpb"
	"isthmus.dev/isthmus/mesh"
)

// Check is what is said of a token without asking anybody.
var Check = check

// ForgeMAC lets tests be a client that holds the secret but does not follow the protocol.
func ForgeMAC(t *joinpb.Token, session *tls.ConnectionState, r *joinpb.AdmitRequest) []byte {
	exp, err := exporter(session)
	if err != nil {
		panic(err)
	}
	return requestMAC(deriveKey(t.Secret, t.Id), exp, mesh.ClusterName(t.Cluster), r)
}
