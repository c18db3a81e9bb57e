package kube

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"isthmus.dev/isthmus/mesh"
)

// A file is packed and cut into parts, each a Secret. The first one, its head, is named as the file is and says how many follow. Those are
// named by the content, too, and written before it: the one write of the head replaces the whole file.
const (
	// stateLabel marks these Secrets, as stateHead or statePart.
	stateLabel, stateHead, statePart = "isthmus.dev/state", "file", "part"
	// Annotations of a head: the file's path, the SHA-256 of its content, the number of parts that follow.
	statePath, stateSum, stateParts = "isthmus.dev/path", "isthmus.dev/sha256", "isthmus.dev/parts"
	statePrefix, stateKey           = "isthmus-state.", "gzip"
	// maxPart bounds what a Secret has, in bytes: the API server takes 1 MiB with everything around it.
	maxPart = 900 << 10
	// maxKept bounds a file, in bytes. The largest is another cluster's catalogue, of 16 MiB.
	maxKept = 20 << 20
)

// head is what the first Secret of a file says.
type head struct {
	path, sum string
	parts     int    // that follow
	version   string // of the Secret; empty: there is none
}

func headOf(m *metav1.ObjectMeta) head {
	parts, _ := strconv.ParseUint(m.Annotations[stateParts], 10, 8) // with a wrong number the content is wrong
	return head{path: m.Annotations[statePath], sum: m.Annotations[stateSum], parts: int(parts), version: m.ResourceVersion}
}

func secretName(path string) string { return statePrefix + strings.ReplaceAll(path, "/", ".") }

// following are the names of the other Secrets of the file.
func (h head) following() []string {
	var out []string
	for i := range h.parts {
		out = append(out, fmt.Sprintf("%s.%.16s-%d", secretName(h.path), h.sum, i+1))
	}
	return out
}

func sumOf(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// secretsOf are those of a file, its head first.
func secretsOf(path string, data []byte) ([]*corev1.Secret, error) {
	if len(data) > maxKept {
		return nil, fmt.Errorf("%s has %d bytes, above the limit of %d for state stored in Secrets", path, len(data), maxKept)
	}
	parts := slices.Collect(slices.Chunk(pack(data), maxPart))
	h := head{path: path, sum: sumOf(data), parts: len(parts) - 1}
	var out []*corev1.Secret
	for i, name := range append([]string{secretName(path)}, h.following()...) {
		if problems := validation.IsDNS1123Subdomain(name); len(problems) > 0 {
			return nil, fmt.Errorf("cannot store %s in a Secret: %s", path, problems[0])
		}
		out = append(out, &corev1.Secret{
			ObjectMeta: metav1.ObjectMeta{Namespace: mesh.SystemNamespace, Name: name, Labels: map[string]string{stateLabel: statePart}},
			Type:       corev1.SecretTypeOpaque, Data: map[string][]byte{stateKey: parts[i]},
		})
	}
	out[0].Labels[stateLabel] = stateHead
	out[0].Annotations = map[string]string{statePath: path, stateSum: h.sum, stateParts: strconv.Itoa(h.parts)}
	return out, nil
}

// fileOf puts a file together of its head and of Secrets by name. The error says how it is damaged.
func fileOf(first *corev1.Secret, all map[string]*corev1.Secret) ([]byte, error) {
	h := headOf(&first.ObjectMeta)
	if secretName(h.path) != first.Name {
		return nil, fmt.Errorf("it belongs to %q", h.path)
	}
	packed := slices.Clip(first.Data[stateKey])
	for _, name := range h.following() {
		if all[name] == nil {
			return nil, fmt.Errorf("its part %s is missing", name)
		}
		packed = append(packed, all[name].Data[stateKey]...)
	}
	data, err := unpack(packed)
	if err == nil && h.sum != "" && h.sum != sumOf(data) { // earlier releases wrote no sum
		return nil, errors.New("it was modified")
	}
	return data, err
}

func pack(data []byte) []byte {
	var out bytes.Buffer
	w := compressors.Get().(*gzip.Writer)
	defer compressors.Put(w)
	w.Reset(&out)
	_, _ = w.Write(data) // a buffer takes everything
	_ = w.Close()
	return out.Bytes()
}

// compressors are reused, because each takes about 1 MB.
var compressors = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}

func unpack(data []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	out, err := io.ReadAll(io.LimitReader(r, maxKept+1))
	if err == nil && len(out) > maxKept {
		err = fmt.Errorf("it has more than %d bytes", maxKept)
	}
	return out, err
}
