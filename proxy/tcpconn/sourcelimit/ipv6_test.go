package sourcelimit

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"golang.org/x/net/bpf"
)

func TestIPv6NetworkIsOneSource(t *testing.T) {
	open := slices.Concat(from("2001:db8:0:1::1", 1, 60), from("2001:db8:0:1::2", 1, 60), from("2001:db8:0:2::1", 1, 60))
	limited, _ := newShares(400).update(time.Unix(0, 0), open)
	if got, want := fmt.Sprint(limited), "[2001:db8:0:1::]"; got != want {
		t.Errorf("limited %s, want %s", got, want)
	}
}

func TestProgramMatchesOnlyLimitedSourcesOfItsFamily(t *testing.T) {
	limited := []netip.Addr{netip.MustParseAddr("2001:db8:0:1::"), netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db9:0:2::")}
	for source, want := range map[string]bool{
		"2001:db8:0:1::5": true, "2001:db9:0:2:1::": true, "2001:db8:0:2::5": false, "c000:201::1": false,
		"192.0.2.1": true, "192.0.2.2": false, "32.1.13.184": false,
	} {
		ip, header := netip.MustParseAddr(source), make([]byte, 40)
		if ip.Is6() {
			copy(header[8:], ip.AsSlice())
		} else {
			copy(header[12:], ip.AsSlice())
		}
		program := append((&sink{ipv6: ip.Is6(), after: []uint32{1}}).match(limited), bpf.RetConstant{Val: 0})
		for i, instruction := range program { // the virtual machine has no negative offsets
			if load, ok := instruction.(bpf.LoadAbsolute); ok {
				load.Off -= 0xfff00000
				program[i] = load
			}
		}
		vm, err := bpf.NewVM(program)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := vm.Run(header); err != nil || (got == 1) != want {
			t.Errorf("%s: socket %d, error %v; want the sink: %v", source, got, err, want)
		}
	}
}
