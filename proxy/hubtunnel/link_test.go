package hubtunnel

import (
	"bytes"
	"encoding/binary"
	"io"
	"testing"

	"isthmus.dev/isthmus/proxy/proxytest"
)

func encodeFrame(f frame) []byte {
	head := binary.BigEndian.AppendUint16([]byte{byte(f.kind)}, f.number)
	return append(binary.BigEndian.AppendUint16(head, uint16(len(f.payload))), f.payload...)
}

func FuzzReadFrame(f *testing.F) {
	f.Add(encodeFrame(frame{kind: ping}))
	f.Add(append(encodeFrame(frame{open, 7, []byte(testHello)}), "the client's bytes"...))
	f.Add(encodeFrame(frame{open, 7, []byte(testHello)})[:8])
	f.Add(encodeFrame(frame{open, 65535, make([]byte, maxPayload)}))
	f.Add(encodeFrame(frame{open, 65535, make([]byte, maxPayload+1)}))
	f.Fuzz(func(t *testing.T, data []byte) {
		r := bytes.NewReader(data)
		got, err := readFrame(r)
		valid := len(data) >= 5 && int(binary.BigEndian.Uint16(data[3:])) <= min(maxPayload, len(data)-5)
		if valid != (err == nil) {
			t.Fatalf("error %v for a frame that is valid=%t", err, valid)
		}
		if read := data[:len(data)-r.Len()]; valid && !bytes.Equal(encodeFrame(got), read) {
			t.Fatalf("read %x, which is not the frame %+v", read, got)
		}
	})
}

func TestLargestHelloArrivesWithTheBytesThatFollowIt(t *testing.T) {
	t.Parallel()
	f := newFederation(t, "shop")
	hub := f.startHub("shop")
	f.startMemberWith("shop", f.gateway("shop"), hub.address(), listen(t, echo("")).Port())
	hub.awaitTunnel("shop", true)
	sent := "\x16\x03\x01\x40\x00" + string(bytes.Repeat([]byte("h"), maxPayload-recordHeader)) + "early data"
	client := proxytest.Must(dialGateway(t.Context(), f.ports["shop"].String()))(t)
	defer reset(client)
	proxytest.Must(io.WriteString(client, sent))(t)
	if err := expect(client, sent); err != nil {
		t.Errorf("%.200v", err)
	}
}
