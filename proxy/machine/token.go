package machine

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"strings"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
)

const (
	tokenPrefix     = "isthm1."
	joinTokenPrefix = "isth1."
	maxToken        = 4 << 10
)

// FormatToken returns an enrollment token as text. A checksum reveals a token that was not copied whole.
func FormatToken(t *adminpb.MachineToken) (string, error) {
	raw, err := proto.Marshal(t)
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(raw, crc32.ChecksumIEEE(raw))), err
}

// ParseToken reads the text of [FormatToken]. It ignores white space, which wrapped lines add.
func ParseToken(text string) (*adminpb.MachineToken, error) {
	invalid := func(message, fix string) (*adminpb.MachineToken, error) {
		return nil, hint.Wrap(hint.Code(errors.New(message), "token_damaged"), fix)
	}
	text = strings.Join(strings.Fields(text), "")
	if strings.HasPrefix(text, joinTokenPrefix) {
		return invalid("this is a cluster's join token, not an enrollment token", "use it with 'isthmus cluster join', or create one with 'isthmus machine token create'")
	}
	encoded, ok := strings.CutPrefix(text, tokenPrefix)
	if !ok || len(text) > maxToken {
		return invalid("this is not an enrollment token, which starts with "+tokenPrefix, "create one with: isthmus machine token create")
	}
	raw, err := base64.RawURLEncoding.DecodeString(encoded)
	t, end := &adminpb.MachineToken{}, len(raw)-crc32.Size
	if err != nil || end <= 0 || crc32.ChecksumIEEE(raw[:end]) != binary.BigEndian.Uint32(raw[end:]) || proto.Unmarshal(raw[:end], t) != nil {
		return invalid("the enrollment token is truncated or damaged", "copy the whole token again")
	}
	return t, nil
}
