package textfile

import (
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

func TestByteOrderMarkSelectsTheEncoding(t *testing.T) {
	want := strings.Repeat("é🚀", 5000) // longer than the library's buffers
	for name, e := range map[string]encoding.Encoding{
		"UTF-8":          unicode.UTF8,
		"UTF-8 with BOM": unicode.UTF8BOM,
		"UTF-16LE":       unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16BE":       unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	} {
		file, err := e.NewEncoder().Bytes([]byte(" " + want + "\r\n"))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := Token(file); got != want || err != nil {
			t.Errorf("%s: got %.40q, %v", name, got, err)
		}
	}
}

func TestDecodeMarksInvalidBytes(t *testing.T) {
	for _, in := range []string{"a\xe9", "\uFEFFa\xe9", "\xff\xfea\x00\n", "\xff\xfea\x00\x00\xd8"} {
		if got := string(Decode([]byte(in))); got != "a\uFFFD" {
			t.Errorf("%q: got %q, want a and U+FFFD", in, got)
		}
	}
}

func TestTokenRejectsWhatIsNotOneLineOfText(t *testing.T) {
	for in, want := range map[string]string{
		"abc\ndef":   `line 1: the token contains '\n'`,
		"\ncaf\xe9":  `line 2: the token contains '\ufffd'`,
		"a\x00b\x00": `line 1: the token contains '\x00'`,
		"\u200babc":  `line 1: the token contains '\u200b'`,
	} {
		if _, err := Token([]byte(in)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: error %v, want %s", in, err, want)
		}
	}
}
