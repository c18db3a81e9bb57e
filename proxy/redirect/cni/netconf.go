package cni

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containernetworking/cni/libcni"
	"github.com/containernetworking/cni/pkg/version"

	"isthmus.dev/isthmus/internal/hint"
)

// This file adds the Isthmus plugin to a node's CNI configuration, and removes it.
//
// A runtime cannot start or stop any pod while the configuration names a plugin that it cannot run. So the binary is
// installed before the entry and removed after it, and a configuration that is not fully understood is left unchanged.

// PluginType is the plugin's type in a CNI configuration, and the name of its binary.
const PluginType = "isthmus-cni"

// derivedSuffix replaces the extension of a single-plugin file, which cannot hold a chain, to name the list that is
// derived from it. The list sorts just before its source, so the runtime uses it and the source stays untouched.
const derivedSuffix = ".0-" + PluginType + ".conflist"

const (
	unchainedHint = "correct the file, or set the Helm value cni.chained=false"
	readOnlyHint  = "if the directory is read-only, set the Helm value cni.chained=false"
)

// ErrMultus reports that the primary CNI is Multus. Multus deletes a pod's network with the configuration that created
// it, so a plugin in its chain could never be removed.
var ErrMultus = errors.New("the primary CNI is Multus")

// Installer edits the CNI directories of one node. Its methods must not be called concurrently.
type Installer struct {
	ConfDir, BinDir string
	// Binary is the file that is installed as the plugin.
	Binary string

	copied bool // whether this process has installed Binary
}

// Socket is the path at which the plugin reaches the node agent. It is in ConfDir because a directory of its own would be
// a mount point, which the agent could not remove.
func (in *Installer) Socket() string { return filepath.Join(in.ConfDir, "."+PluginType+".sock") }

func (in *Installer) plugin() string { return filepath.Join(in.BinDir, PluginType) }

// Sync puts the plugin into the active configuration. It returns the file that it wrote, or "" if none had to change.
func (in *Installer) Sync() (written string, err error) {
	source, err := in.active()
	if err != nil {
		return "", err
	}
	original, err := os.ReadFile(source)
	if err != nil {
		return "", hint.Wrap(fmt.Errorf("read the CNI configuration: %w", err),
			"if the file is a link to another directory, which the node agent cannot see, set the Helm value cni.chained=false")
	}
	target, list, err := in.chain(source, original)
	if err != nil {
		return "", errors.Join(fmt.Errorf("add the plugin to %s: %w", source, err), in.removeDerived(""))
	}
	if err := in.installBinary(); err != nil {
		return "", err
	}
	if current, _ := os.ReadFile(target); !bytes.Equal(current, list) {
		if err := in.rewrite(target, list, source, original); err != nil {
			return "", err
		}
		written = target
	}
	return written, in.removeDerived(target)
}

// active returns the primary CNI's configuration file, which is the first by name.
func (in *Installer) active() (string, error) {
	files, err := libcni.ConfFiles(in.ConfDir, []string{".conf", ".conflist", ".json"})
	if err != nil {
		return "", fmt.Errorf("list the CNI configuration: %w", err)
	}
	if files = slices.DeleteFunc(files, isDerived); len(files) > 0 {
		return slices.Min(files), nil
	}
	return "", errors.Join(in.removeDerived(""), hint.Wrap(fmt.Errorf("%s has no CNI configuration", in.ConfDir),
		"wait for the primary CNI to start, or set the Helm value cni.confDir to the container runtime's directory"))
}

func isDerived(path string) bool { return strings.Contains(filepath.Base(path), derivedSuffix) }

// chain returns the configuration list that includes the plugin, and the file that it belongs in.
func (in *Installer) chain(source string, content []byte) (target string, list []byte, err error) {
	target = source
	if extension := filepath.Ext(source); extension != ".conflist" {
		target = strings.TrimSuffix(source, extension) + derivedSuffix
		if content, err = asList(content); err != nil {
			return "", nil, hint.Wrap(err, unchainedHint)
		}
	}
	list, err = withEntry(content, entry{Type: PluginType, Socket: in.Socket(), Capabilities: map[string]bool{"dns": true}})
	if err != nil {
		return "", nil, hint.Wrap(err, unchainedHint)
	}
	return target, list, in.validate(list)
}

// asList wraps the configuration of a single plugin in a list.
func asList(single []byte) ([]byte, error) {
	plugin, err := libcni.NetworkPluginConfFromBytes(single)
	if err != nil {
		return nil, err
	}
	return json.Marshal(map[string]any{"cniVersion": plugin.Network.CNIVersion, "name": plugin.Network.Name, "plugins": []json.RawMessage{single}})
}

// validate checks that the runtime will be able to run the plugin in list.
func (in *Installer) validate(list []byte) error {
	network, err := libcni.NetworkConfFromBytes(list)
	if err != nil {
		return hint.Wrap(err, unchainedHint)
	}
	primary := network.Plugins[0].Network.Type
	if strings.HasPrefix(primary, "multus") {
		return ErrMultus
	}
	var offered struct {
		Versions []string `json:"cniVersions"`
	}
	if err := json.Unmarshal(list, &offered); err != nil {
		return err
	}
	// A newer runtime may select any offered version.
	for _, v := range append(offered.Versions, network.CNIVersion) {
		if !slices.Contains(version.All.SupportedVersions(), v) {
			return hint.Wrap(fmt.Errorf("the plugin does not support CNI version %q", v), unchainedHint)
		}
	}
	if chains, _ := version.GreaterThanOrEqualTo(network.CNIVersion, "0.3.0"); !chains {
		return hint.Wrap(fmt.Errorf("CNI version %s has no plugin chains", network.CNIVersion), unchainedHint)
	}
	// Lstat, because k3s and others install links whose targets are not mounted here.
	if _, err := os.Lstat(filepath.Join(in.BinDir, primary)); err != nil {
		return hint.Wrap(fmt.Errorf("the primary plugin %s is not in %s, so the runtime may not search that directory", primary, in.BinDir),
			"wait for the primary CNI to start, or set the Helm value cni.binDir to the container runtime's directory")
	}
	return nil
}

// installBinary replaces the binary once per process, and whenever it is missing.
func (in *Installer) installBinary() error {
	if _, err := os.Stat(in.plugin()); err == nil && in.copied {
		return nil
	}
	binary, err := os.Open(in.Binary)
	if err != nil {
		return err
	}
	defer binary.Close()
	staged, err := stage(in.BinDir, binary, 0o755)
	if err == nil {
		err = commit(staged, in.plugin())
	}
	if err != nil {
		return hint.Wrap(fmt.Errorf("install %s: %w", in.plugin(), err), readOnlyHint)
	}
	in.copied = true
	return nil
}

// removeDerived removes the derived lists except keep.
func (in *Installer) removeDerived(keep string) error {
	return eachFile(in.ConfDir, func(path string) error {
		if isDerived(path) && path != keep {
			return remove(path)
		}
		return nil
	})
}

// Unchain removes the plugin from every file in ConfDir. That includes inactive files and backups, which may become
// active later.
func (in *Installer) Unchain() error {
	return errors.Join(in.removeDerived(""), in.eachReference(func(path string, content []byte) error {
		if restored := withoutEntry(content); !bytes.Equal(restored, content) {
			return in.rewrite(path, restored, path, content)
		}
		return nil
	}))
}

// RemoveFiles removes the socket and the binary. It keeps the binary, and returns an error, while any file refers to it.
func (in *Installer) RemoveFiles() error {
	removeStaged := func(path string) error {
		if strings.HasPrefix(filepath.Base(path), stagedPrefix) {
			return remove(path)
		}
		return nil
	}
	cleaned := errors.Join(remove(in.Socket()), eachFile(in.ConfDir, removeStaged), eachFile(in.BinDir, removeStaged))
	if err := in.eachReference(func(path string, _ []byte) error {
		return fmt.Errorf("%s is kept because %s still refers to it", in.plugin(), path)
	}); err != nil {
		return errors.Join(cleaned, err)
	}
	return errors.Join(cleaned, remove(in.plugin()))
}

// eachReference calls f for each file in ConfDir that names the plugin.
func (in *Installer) eachReference(f func(path string, content []byte) error) error {
	return eachFile(in.ConfDir, func(path string) error {
		if info, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
			return nil
		}
		content, err := os.ReadFile(path)
		if err != nil || !bytes.Contains(content, []byte(`"`+PluginType+`"`)) {
			return err
		}
		return f(path, content)
	})
}
