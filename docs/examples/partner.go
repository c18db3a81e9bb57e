//go:build ignore

// Command partner sends a request from another trust domain to a service of the demo's cluster east.
//
// Usage: partner BUNDLE GATEWAY HOST PORT. BUNDLE is a file with east's SPIFFE bundle, and GATEWAY is the address of
// its east-west gateway.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"

	"github.com/spiffe/go-spiffe/v2/bundle/spiffebundle"
	"github.com/spiffe/go-spiffe/v2/spiffeid"
	"github.com/spiffe/go-spiffe/v2/spiffetls/tlsconfig"
	"github.com/spiffe/go-spiffe/v2/workloadapi"
)

func main() {
	file, gateway, host, port := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	cluster := spiffeid.RequireTrustDomainFromString("east.demo.isthmus.internal")
	bundle, err := spiffebundle.Load(cluster, file) // the server's root CAs
	check(err)
	self, err := workloadapi.NewX509Source(context.Background()) // the client's SVID
	check(err)
	config := tlsconfig.MTLSClientConfig(self, bundle, tlsconfig.AuthorizeMemberOf(cluster))
	config.ServerName = "outbound_." + port + "_._." + host // the gateway routes by SNI
	client := &http.Client{Transport: &http.Transport{
		TLSClientConfig: config, ForceAttemptHTTP2: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", gateway)
		},
	}}
	answer, err := client.Get("https://" + host + "/")
	check(err)
	body, err := io.ReadAll(answer.Body)
	check(err)
	fmt.Println(answer.StatusCode, string(body))
	if answer.StatusCode != http.StatusOK {
		os.Exit(1)
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
