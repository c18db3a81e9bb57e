package images

import (
	"bytes"
	"debug/elf"
	"testing"
)

func TestSystemHoldsLibrariesOfItsArchitecture(t *testing.T) {
	work := t.TempDir()
	for arch, want := range map[string]struct {
		libc    string
		machine elf.Machine
	}{
		"amd64": {"usr/lib/x86_64-linux-gnu/libc.so.6", elf.EM_X86_64},
		"arm64": {"usr/lib/aarch64-linux-gnu/libc.so.6", elf.EM_AARCH64},
	} {
		files, err := system(build{work: work, arch: arch}, "libc6")
		if err != nil {
			t.Fatal(err)
		}
		libc, err := elf.NewFile(bytes.NewReader(files.entries[want.libc].data))
		if err != nil {
			t.Fatalf("%s: %v", want.libc, err)
		}
		if libc.Machine != want.machine {
			t.Errorf("%s is for %v, want %v", want.libc, libc.Machine, want.machine)
		}
	}
}
