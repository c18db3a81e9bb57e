package redirect

import (
	"fmt"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

const externalTable = "isthmus_external"

// TranslateExternal installs the rules by which packets that bypass the sidecar reach the hosts of ServiceEntries, in the
// network namespace of the calling thread. It needs CAP_NET_ADMIN there.
func TranslateExternal(config Config) error {
	config = config.withDefaults()
	nat := VIPNAT{
		Table: externalTable, Virtual: mesh.Virtual,
		Mark: config.Mark, User: config.User, Port: config.InboundPort, Priority: outputPriority + 1,
	}
	err := InstallVIPNAT(nat)
	if err == nil && config.IPv6 {
		nat.Virtual = ipstack.Virtual6
		err = InstallVIPNAT(nat)
	}
	if err != nil {
		return hint.Wrap(fmt.Errorf("UDP and excluded ports will not reach the hosts of ServiceEntries: %w", err),
			"the node needs Linux 5.4 or newer and the modules nft_nat, nft_ct and nft_masq; load them, then restart the pod")
	}
	return nil
}
