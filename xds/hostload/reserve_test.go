package hostload

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"testing"

	"google.golang.org/protobuf/types/known/anypb"
)

func TestFirstPackHidesHostInLaterOnes(t *testing.T) {
	host := func(resource string, keys ...string) ReserveHost {
		return ReserveHost{Keys: keys, Resources: []ReserveResource{{resource, &anypb.Any{Value: []byte("\n")}}}}
	}
	packs := [][]byte{PackReserve([]ReserveHost{host("own", "a")}),
		PackReserve([]ReserveHost{host("common", "a", "10.0.0.1"), host("other", "b", "10.0.0.2")})}
	for key, want := range map[string]string{"a": "own", "10.0.0.1": "", "b": "other", "10.0.0.2": "other", "c": ""} {
		hosts, err := FindInReserve(packs, map[string]bool{key: true})
		got := ""
		for _, h := range hosts {
			got += h.Resources[0].Name
		}
		if err != nil || got != want {
			t.Errorf("%s: got %q (error: %v), want %q", key, got, err, want)
		}
	}
	if hosts, err := FindInReserve([][]byte{packs[0][:9], packs[1]}, map[string]bool{"a": true}); err == nil || hosts != nil {
		t.Errorf("a damaged first pack gives %v (error: %v), want only an error", hosts, err)
	}
}

// until: 10, because an agent of 0.8.0 can start from a cache with this reserve
func TestReaderOfTheFirstFormatFindsNoHost(t *testing.T) {
	var hosts []struct {
		Keys []string `json:"keys"`
	}
	pack := PackReserve([]ReserveHost{{Keys: []string{"a"}}})
	if err := json.NewDecoder(flate.NewReader(bytes.NewReader(pack))).Decode(&hosts); err != nil || len(hosts[0].Keys) > 0 {
		t.Errorf("it reads %v (%v), want a host without keys", hosts, err)
	}
}
