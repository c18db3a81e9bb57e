package cni

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/containernetworking/cni/pkg/skel"
	"github.com/containernetworking/cni/pkg/types"
	"github.com/containernetworking/cni/pkg/version"
	"github.com/vishvananda/netns"

	release "isthmus.dev/isthmus/internal/version"
)

// IsPlugin reports whether program, the first word of a command line, is the copy that the node agent installs.
func IsPlugin(program string) bool { return filepath.Base(program) == PluginType }

// RunPlugin handles one CNI command. It exits the process if the command fails.
func RunPlugin() {
	// The rules end with the network namespace and the plugin has no other state, so DEL and GC have no work.
	// STATUS ignores the agent, because a failure would make the node unready for all pods.
	succeed := func(*skel.CmdArgs) error { return nil }
	funcs := skel.CNIFuncs{Add: add, Check: check, Del: succeed, GC: succeed, Status: succeed}
	skel.PluginMainFuncs(funcs, version.All, "CNI plugin "+PluginType+" "+release.String())
}

// pluginConfig is what the runtime passes to the plugin.
type pluginConfig struct {
	Socket        string          `json:"socket"`
	PrevResult    json.RawMessage `json:"prevResult"`
	RuntimeConfig struct {
		DNS struct {
			Servers []string `json:"servers"`
		} `json:"dns"`
	} `json:"runtimeConfig"`
}

func parsePluginConfig(text []byte) (pluginConfig, error) {
	var config pluginConfig
	if err := json.Unmarshal(text, &config); err != nil {
		return config, types.NewError(types.ErrDecodingFailure, "cannot parse the plugin's configuration", err.Error())
	}
	return config, nil
}

func add(args *skel.CmdArgs) error {
	config, err := parsePluginConfig(args.StdinData)
	if err != nil {
		return err
	}
	if config.PrevResult == nil {
		return types.NewError(types.ErrInvalidNetworkConfig, PluginType+" must follow the primary plugin in a configuration list", "")
	}
	if err := askAgent(config, args, false); err != nil {
		return err
	}
	_, err = os.Stdout.Write(config.PrevResult)
	return err
}

func check(args *skel.CmdArgs) error {
	config, err := parsePluginConfig(args.StdinData)
	if err != nil {
		return err
	}
	return askAgent(config, args, true)
}

// askAgent fails only if the agent reports that this pod needs a redirect and does not have it.
func askAgent(config pluginConfig, args *skel.CmdArgs, check bool) error {
	r := podOf(args.Args)
	r.Nameservers, r.Check = config.RuntimeConfig.DNS.Servers, check
	if r.Name == "" || len(r.Nameservers) == 0 {
		return nil // not a pod, or only its init container can tell the agent its DNS servers
	}
	answer, err := callAgent(config.Socket, args.Netns, r)
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: skipping pod %s, which waits for the node agent if it has a sidecar: %v\n", PluginType, r.pod(), err)
		return nil
	}
	if answer.Error != "" {
		return types.NewError(types.ErrInternal, answer.Error, answer.Hint)
	}
	return nil
}

// podOf reads the pod's identity from CNI_ARGS. Unlike types.LoadArgs, it tolerates whatever is meant for other plugins.
func podOf(cniArgs string) request {
	values := map[string]string{}
	for pair := range strings.SplitSeq(cniArgs, ";") {
		key, value, _ := strings.Cut(pair, "=")
		values[key] = value
	}
	return request{Namespace: values["K8S_POD_NAMESPACE"], Name: values["K8S_POD_NAME"], UID: values["K8S_POD_UID"]}
}

func callAgent(socket, netnsPath string, r request) (response, error) {
	namespace, err := netns.GetFromPath(netnsPath)
	if err != nil {
		return response{}, fmt.Errorf("open %s: %w", netnsPath, err)
	}
	defer namespace.Close()
	conn, err := net.DialUnix(network, nil, &net.UnixAddr{Name: socket})
	if err != nil {
		return response{}, err
	}
	defer conn.Close()
	return exchange(conn, r, int(namespace))
}
