package cni

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/containernetworking/cni/libcni"
	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/internal/hint"
)

const (
	list = `{
	"name" : "pods", "cniVersion": "1.0.0", "future": {"plugins": [1], "big": 12345678901234567890},
	"plugins": [
		{"type": "ptp", "note": "]}", "socket": 7} ,
		{ "type": "portmap" }
	]
}
`
	single = `{"name": "pods", "cniVersion": "0.3.1", "type": "ptp", "future": 1}`
)

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// nodeFiles returns an installer for directories with the given configuration files. A content "-> TARGET" makes a link.
func nodeFiles(t *testing.T, files map[string]string) *Installer {
	in := &Installer{ConfDir: t.TempDir(), BinDir: t.TempDir(), Binary: filepath.Join(t.TempDir(), "proxy")}
	mustSucceed(t, os.WriteFile(in.Binary, []byte("plugin"), 0o755))
	mustSucceed(t, os.Symlink("/not/mounted/ptp", filepath.Join(in.BinDir, "ptp")))
	for name, content := range files {
		write(t, in, name, content)
	}
	return in
}

func write(t *testing.T, in *Installer, name, content string) {
	path := filepath.Join(in.ConfDir, name)
	mustSucceed(t, os.MkdirAll(filepath.Dir(path), 0o755))
	if target, isLink := strings.CutPrefix(content, "-> "); isLink {
		mustSucceed(t, os.Symlink(target, path))
		return
	}
	mustSucceed(t, os.WriteFile(path, []byte(content), 0o640))
}

// snapshot returns the mode and content of everything in the installer's directories.
func snapshot(t *testing.T, in *Installer) map[string]string {
	files := map[string]string{}
	for _, dir := range []string{in.ConfDir, in.BinDir} {
		mustSucceed(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
			content, _ := os.ReadFile(path)
			files[path] = info.Mode().String() + string(content)
			return err
		}))
	}
	return files
}

// wantChain checks the plugins that a runtime would run.
func wantChain(t *testing.T, in *Installer, want ...string) {
	t.Helper()
	files, err := libcni.ConfFiles(in.ConfDir, []string{".conf", ".conflist", ".json"})
	mustSucceed(t, err)
	network, err := libcni.NetworkConfFromFile(slices.Min(files))
	mustSucceed(t, err)
	var got []string
	for _, p := range network.Plugins {
		got = append(got, p.Network.Type)
	}
	if !slices.Equal(got, want) || network.Name != "pods" {
		t.Errorf("network %s runs %v, want pods with %v", network.Name, got, want)
	}
	if info, err := os.Stat(in.plugin()); err != nil || info.Mode() != 0o755 {
		t.Errorf("the binary is not executable: %v, %v", info, err)
	}
}

func syncOnce(t *testing.T, in *Installer) string {
	t.Helper()
	written, err := in.Sync()
	mustSucceed(t, err)
	return written
}

func TestRemovalRestoresEveryByte(t *testing.T) {
	chained, alone := []string{"ptp", "portmap", PluginType}, []string{"ptp", PluginType}
	for name, test := range map[string]struct {
		files map[string]string
		want  []string
	}{
		"list":                   {map[string]string{"10-pods.conflist": list, "00-kubeconfig": "x", "20-unused.conf": "{"}, chained},
		"single plugin":          {map[string]string{"10-pods.conf": single, "10-pods.conflist": list}, alone},
		"single plugin in .json": {map[string]string{"pods.json": single}, alone},
		"link":                   {map[string]string{"10-pods.conflist": "-> data/pods", "data/pods": list}, chained},
		"link to single plugin":  {map[string]string{"10-pods.conf": "-> source", "source": single, "zz.conf": "-> dangling"}, alone},
	} {
		t.Run(name, func(t *testing.T) {
			in := nodeFiles(t, test.files)
			before := snapshot(t, in)
			syncOnce(t, in)
			wantChain(t, in, test.want...)
			restarted := &Installer{ConfDir: in.ConfDir, BinDir: in.BinDir, Binary: in.Binary}
			if written := syncOnce(t, restarted); written != "" {
				t.Errorf("a restarted agent rewrote %s", written)
			}
			write(t, in, stagedPrefix+"123", "left by a crash")
			write(t, in, filepath.Base(in.Socket()), "")
			mustSucceed(t, errors.Join(restarted.Unchain(), restarted.RemoveFiles()))
			if diff := cmp.Diff(before, snapshot(t, in)); diff != "" {
				t.Errorf("removal left a trace (-before +after):\n%s", diff)
			}
		})
	}
}

func TestSyncFollowsThePrimaryCNI(t *testing.T) {
	in := nodeFiles(t, nil)
	if _, err := in.Sync(); !strings.Contains(hint.Of(err), "cni.confDir") {
		t.Fatalf("without a configuration: got %v, want a hint that names cni.confDir", err)
	}
	write(t, in, "10-pods.conf", single)
	derived := syncOnce(t, in)
	write(t, in, "10-pods.conf", strings.Replace(single, `"future": 1`, `"future": 2`, 1))
	syncOnce(t, in)
	if content, _ := os.ReadFile(derived); !strings.Contains(string(content), `"future":2`) {
		t.Errorf("the derived list does not follow its source: %s", content)
	}
	mustSucceed(t, os.Remove(filepath.Join(in.ConfDir, "10-pods.conf")))
	write(t, in, "20-pods.conflist", list)
	syncOnce(t, in)
	wantChain(t, in, "ptp", "portmap", PluginType)

	write(t, in, "20-pods.conflist", strings.Replace(list, "portmap", "bandwidth", 1))
	mustSucceed(t, os.Remove(in.plugin()))
	syncOnce(t, in)
	wantChain(t, in, "ptp", "bandwidth", PluginType)

	// Cilium renames the files of other CNIs, and an operator may rename them back.
	backup := filepath.Join(in.ConfDir, "20-pods.conflist.cilium_bak")
	mustSucceed(t, os.Rename(filepath.Join(in.ConfDir, "20-pods.conflist"), backup))
	mustSucceed(t, errors.Join(in.Unchain(), in.RemoveFiles()))
	if content, _ := os.ReadFile(backup); string(content) != strings.Replace(list, "portmap", "bandwidth", 1) {
		t.Errorf("removal did not restore the renamed file:\n%s", content)
	}
}

func TestRestartedAgentReplacesTheBinary(t *testing.T) {
	in := nodeFiles(t, map[string]string{"10-pods.conflist": list})
	mustSucceed(t, os.WriteFile(in.plugin(), []byte("previous release"), 0o755))
	syncOnce(t, in)
	if content, _ := os.ReadFile(in.plugin()); string(content) != "plugin" {
		t.Errorf("the binary is %q, want the new one", content)
	}
}

func TestSyncLeavesUnsafeConfigurationUnchanged(t *testing.T) {
	for name, test := range map[string]struct{ content, want string }{
		"half written":           {list[:60], "not valid JSON"},
		"no inline plugins":      {`{"name": "pods", "cniVersion": "1.1.0"}`, `no "plugins" list`},
		"version without chains": {strings.Replace(list, "1.0.0", "0.2.0", 1), "has no plugin chains"},
		"newer version":          {strings.Replace(list, "1.0.0", "9.0.0", 1), `version "9.0.0"`},
		"newer version offered":  {strings.Replace(list, `"future"`, `"cniVersions": ["9.0.0"], "future"`, 1), `version "9.0.0"`},
		"wrong binary directory": {strings.Replace(list, "ptp", "calico", 1), "cni.binDir"},
		"Multus":                 {strings.Replace(list, "ptp", "multus-shim", 1), ErrMultus.Error()},
		"link out of the mount":  {"-> /not/mounted", "cni.chained=false"},
	} {
		t.Run(name, func(t *testing.T) {
			in := nodeFiles(t, map[string]string{"10-pods.conflist": test.content})
			before := snapshot(t, in)
			if _, err := in.Sync(); err == nil || !strings.Contains(err.Error()+hint.Of(err), test.want) {
				t.Errorf("got %v (%s), want %q", err, hint.Of(err), test.want)
			}
			if diff := cmp.Diff(before, snapshot(t, in)); diff != "" {
				t.Errorf("the node changed (-before +after):\n%s", diff)
			}
		})
	}
}

func TestRewriteKeepsAConcurrentChange(t *testing.T) {
	in := nodeFiles(t, map[string]string{"10-pods.conflist": "new"})
	before, path := snapshot(t, in), filepath.Join(in.ConfDir, "10-pods.conflist")
	if err := in.rewrite(path, []byte("old, edited"), path, []byte("old")); err == nil || !cmp.Equal(before, snapshot(t, in)) {
		t.Errorf("got %v and %v, want an error and no change", err, snapshot(t, in))
	}
}

func TestBinaryStaysWhileAnotherFileEmbedsTheEntry(t *testing.T) {
	in := nodeFiles(t, map[string]string{"10-pods.conflist": list})
	chained, err := os.ReadFile(syncOnce(t, in))
	mustSucceed(t, err)
	write(t, in, "00-multus.conf", `{"type": "multus", "delegates": [`+string(chained)+`]}`)
	mustSucceed(t, in.Unchain())
	if err := in.RemoveFiles(); err == nil || !strings.Contains(err.Error(), "00-multus.conf") {
		t.Errorf("got %v, want an error that names the file", err)
	}
	if _, err := os.Stat(in.plugin()); err != nil {
		t.Error(err)
	}
}

func TestEntryAmongOtherInstallers(t *testing.T) {
	want := entry{Type: PluginType, Socket: "/s"}
	const ours, stale, a, b = `{"type":"isthmus-cni","socket":"/s","capabilities":null}`, `{"type":"isthmus-cni"}`, `{"type":"a"}`, `{"type":"b"}`
	for name, test := range map[string]struct{ plugins, with string }{
		"another plugin follows": {a + "," + ours + "," + b, a + "," + ours + "," + b},
		"outdated entry":         {a + "," + stale + "," + b, a + "," + b + "," + ours},
		"duplicates":             {ours + "," + a + "," + b + "," + ours, a + "," + b + "," + ours},
	} {
		wrap := func(plugins string) string { return `{"plugins":[` + plugins + `]}` }
		got, err := withEntry([]byte(wrap(test.plugins)), want)
		if err != nil || string(got) != wrap(test.with) {
			t.Errorf("%s: got %s, %v; want %s", name, got, err, wrap(test.with))
		}
		if got := withoutEntry(got); string(got) != wrap(a+","+b) {
			t.Errorf("%s: removal gives %s", name, got)
		}
	}
}
