//go:build integration

package compat

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/vishvananda/netlink"
	clientv3 "go.etcd.io/etcd/client/v3"

	"isthmus.dev/isthmus/controlplane"
	"isthmus.dev/isthmus/discovery/etcd"
	"isthmus.dev/isthmus/mesh/dataformat"
	"isthmus.dev/isthmus/test/kit/etcdtest"
	"isthmus.dev/isthmus/trust/rootkey"
)

// sinceFormat4 selects the releases whose fixtures have the clusters signer and replicas.
const sinceFormat4 = `([4-9]|\d\d+)`

func TestKeyReferenceOfEveryReleaseStillSigns(t *testing.T) {
	for _, release := range releases(t, sinceFormat4) {
		fixture, recorded := unpack(t, release)
		dir := filepath.Join(fixture, "signer")
		for _, which := range []string{"first start", "second start"} {
			t.Run(release+"/"+which, func(t *testing.T) {
				if format := must(dataformat.Parse(dir, read(t, filepath.Join(dir, "data", dataformat.Name))))(t); format < dataformat.KeyReferences {
					t.Fatalf("the data has format %d, which has no key references", format)
				}
				socket := opensWhole(t, dir, recorded, controlplane.Config{RootKey: rootkey.Options{Command: filepath.Join(dir, "signer.sh")}})
				checkReports(t, socket, `root CA key command:\w+ can sign`)
			})
		}
	}
}

func TestReplicaStateOfEveryReleaseOpensWhole(t *testing.T) {
	lo := must(netlink.LinkByName("lo"))(t) // of the test's own network namespace
	must(0, netlink.LinkSetUp(lo))(t)
	for _, release := range releases(t, sinceFormat4) {
		for _, which := range []string{"recorded directory", "empty directory"} {
			t.Run(release+"/"+which, func(t *testing.T) {
				fixture, recorded := unpack(t, release)
				dir := filepath.Join(fixture, "replicas")
				if which == "empty directory" {
					must(0, os.RemoveAll(filepath.Join(dir, "data")))(t)
				}
				opensWhole(t, dir, recorded, controlplane.Config{
					Etcd: serveKeys(t, filepath.Join(dir, "etcd.json")), Listen: "127.0.0.1:15012",
					ReplicaListen: netip.MustParseAddrPort("127.0.0.1:15011"), FederationListen: netip.MustParseAddrPort("127.0.0.1:15013"),
				})
			})
		}
	}
}

// serveKeys starts an etcd with the recorded keys.
func serveKeys(t *testing.T, file string) etcd.ExternalConfig {
	var entries []struct{ Key, Value []byte }
	must(0, json.Unmarshal(read(t, file), &entries))(t)
	server := etcdtest.Start(t)
	config := &tls.Config{Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(server.Cert, server.Key))(t)}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(read(t, server.CA))
	client := must(clientv3.New(clientv3.Config{Endpoints: []string{server.Endpoint}, TLS: config}))(t)
	for _, entry := range entries {
		must(client.Put(t.Context(), string(entry.Key), string(entry.Value)))(t)
	}
	must(0, client.Close())(t)
	return etcd.ExternalConfig{Endpoints: []string{server.Endpoint}, Cert: server.Cert, Key: server.Key, CA: server.CA}
}
