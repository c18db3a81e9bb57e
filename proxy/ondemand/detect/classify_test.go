package detect

import (
	"strings"
	"testing"
)

var openings = map[string]protocol{
	"GET / HTTP/1.1\r\nHost: a":            isHTTP,
	"\r\n\nPROPFIND /ü HTTP/1.0\n":         isHTTP,
	"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00": isHTTP,
	"\x16\x03\x01":                         isTLS,
	"":                                     undecided,
	"\r\n":                                 undecided,
	"PR":                                   undecided,
	"GET / HTTP/1.1":                       undecided,
	"ruok":                                 isOpaque, // ZooKeeper
	"12 <13>hi":                            isOpaque, // syslog
	"GET /key\r\n":                         isOpaque, // Redis
	"OPTIONS * RTSP/1.0\r\n":               isOpaque,
	"CONNECT\naccept-version:1.2":          isOpaque, // STOMP
	"BREW / HTTP/1.1\r\n":                  isOpaque,
	"GET " + strings.Repeat("a", maxLine):  isOpaque,
	strings.Repeat("\n", maxLine):          isOpaque,
}

func TestClassify(t *testing.T) {
	for first, want := range openings {
		if got := classify([]byte(first)); got != want {
			t.Errorf("classify(%.40q) = %d, want %d", first, got, want)
		}
	}
}

// The result must not depend on how the bytes are split into reads.
func FuzzClassify(f *testing.F) {
	for first := range openings {
		f.Add([]byte(first), uint(len(first)/2))
	}
	f.Fuzz(func(t *testing.T, all []byte, split uint) {
		part := all[:split%uint(len(all)+1)]
		if early, late := classify(part), classify(all); early != undecided && early != late {
			t.Errorf("%.80q gives %d, but %.80q gives %d", part, early, all, late)
		}
	})
}
