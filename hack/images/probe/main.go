// Command probe is the client and the server of the comparison with Istio; hack/kube/checks/testdata/istio/README.md has
// the syntax of its calls. "probe serve NAME [CERT KEY CA]" tells clients what reached it. "probe call" reads one JSON
// request after another from its input, and prints what the client saw.
package main

import (
	"errors"
	"fmt"
	"os"
)

func main() {
	err := errors.New("expected serve NAME, or call")
	switch {
	case len(os.Args) > 2 && os.Args[1] == "serve":
		err = serve(os.Args[2], os.Args[3:])
	case len(os.Args) == 2 && os.Args[1] == "call":
		err = relay(os.Stdin, os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "probe:", err)
		os.Exit(1)
	}
}

// facts are what one call showed. A key that starts with > is a header that the server got, and < one that the client got.
type facts map[string]string

// Headers by which a server recognizes the attempts of one call, and the calls of one round.
const (
	callHeader  = "Probe-Call"
	roundHeader = "Probe-Round"
)

// factsHeader carries the server's facts, so that responses without a body have them too.
const factsHeader = "Probe-Facts"
