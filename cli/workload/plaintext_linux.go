package workload

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/machine/capture"
)

// plaintextWarning says that clients without a sidecar lose some ports. when is the condition, if there is one.
func (a *addition) plaintextWarning(ports []uint16, when string) error {
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(ports), "[]"), " ", ", ")
	return hint.Wrapf(fmt.Errorf("clients without a sidecar can no longer connect to port %s%s", list, when),
		"to keep them, apply a PeerAuthentication with 'mtls: {mode: PERMISSIVE}' in namespace %s", a.enrollment.Namespace)
}

// checkPlaintext returns a warning if the running sidecar would reject the present clients of a port that is in use.
// Envoy's configuration has the result of every PeerAuthentication that applies.
func (a *addition) checkPlaintext(ctx context.Context) error {
	ports := capture.ServedPorts(a.file, a.host)
	if len(ports) == 0 {
		return nil
	}
	dump, err := askAgent(ctx, a.file.Name, "/config_dump?resource=dynamic_listeners&name_regex="+mesh.InboundListener)
	if err == nil {
		ports, err = requiringMTLS(dump, ports)
	}
	if err != nil {
		return a.plaintextWarning(ports, ", unless its mTLS mode is PERMISSIVE")
	}
	if len(ports) == 0 {
		return nil
	}
	return a.plaintextWarning(ports, ", because its mTLS mode is STRICT")
}

// inboundListener is the part of an Envoy listener that chooses a filter chain by port.
type inboundListener struct {
	Chains []struct {
		Name    string
		TLS     json.RawMessage `json:"transport_socket"`
		Filters []json.RawMessage
	} `json:"filter_chains"`
	Matcher struct {
		Tree struct {
			ByPort struct{ Map map[string]json.RawMessage } `json:"exact_match_map"`
		} `json:"matcher_tree"`
		OtherPorts json.RawMessage `json:"on_no_match"`
	} `json:"filter_chain_matcher"`
}

// acceptsPlaintext reports whether a port's part of the matcher names a filter chain that serves without TLS.
func (l inboundListener) acceptsPlaintext(port uint16) bool {
	choices, listed := l.Matcher.Tree.ByPort.Map[strconv.Itoa(int(port))]
	if !listed {
		choices = l.Matcher.OtherPorts
	}
	for _, chain := range l.Chains {
		if chain.TLS == nil && len(chain.Filters) > 0 && strings.Contains(string(choices), strconv.Quote(chain.Name)) {
			return true
		}
	}
	return false
}

// requiringMTLS returns those of the ports on which no listener in Envoy's dump accepts plaintext.
func requiringMTLS(dump []byte, ports []uint16) ([]uint16, error) {
	var listeners struct {
		Configs []struct {
			Active struct{ Listener inboundListener } `json:"active_state"`
		}
	}
	if err := json.Unmarshal(dump, &listeners); err != nil {
		return ports, err
	}
	for _, c := range listeners.Configs {
		ports = slices.DeleteFunc(ports, c.Active.Listener.acceptsPlaintext)
	}
	return ports, nil
}
