package remoteadmin

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"strconv"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/textfile"
)

const (
	fileKind = "AdminCredential"
	maxFile  = 64 << 10
)

// File is the content of a credential file.
type File struct {
	Kind    string `json:"kind"` // set by Encode
	Name    string `json:"name"`
	Address string `json:"address"` // HOST:PORT; users may edit it
	// CA, Certificate and Key are PEM.
	CA          string `json:"ca"`
	Certificate string `json:"certificate"`
	Key         string `json:"key"`
}

// Encode returns the bytes of the file.
func (f File) Encode() ([]byte, error) {
	f.Kind = fileKind
	data, err := json.MarshalIndent(f, "", "  ")
	return append(data, '\n'), err
}

// Credential is a credential file that was read and checked.
type Credential struct {
	Address string

	path string
	pair tls.Certificate
	ca   *x509.Certificate
}

// Load reads a credential file. It rejects one that other users can access, except on Windows, where files have no mode.
func Load(path string) (*Credential, error) {
	unreadable := func(err error) error {
		return hint.Wrap(hint.Code(fmt.Errorf("read the credential: %w", err), "unreadable_file"),
			"set --credential or ISTHMUS_CREDENTIAL to a file from 'isthmus admin credential create' that belongs to you")
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, unreadable(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, unreadable(err)
	}
	data, err := io.ReadAll(io.LimitReader(f, maxFile))
	if err != nil {
		return nil, unreadable(err)
	}
	c, err := parse(data)
	if err != nil {
		return nil, hint.Wrap(hint.Code(fmt.Errorf("%s is damaged or not an admin credential: %w", path, err), "credential_damaged"),
			"copy the file again, or create another on the control plane's machine: sudo isthmus admin credential create NAME --out FILE")
	}
	if mode := info.Mode(); runtime.GOOS != "windows" && mode.IsRegular() && mode.Perm()&0o077 != 0 {
		err := hint.Code(fmt.Errorf("the credential in %s has mode %04o, so other users can access it", path, mode.Perm()), "credential_exposed")
		return nil, hint.Wrapf(err, "run chmod 0600 %s; if another user may have read it, revoke it with 'isthmus admin credential revoke'", path)
	}
	c.path = path
	return c, nil
}

func parse(data []byte) (*Credential, error) {
	text := textfile.Decode(data) // Windows PowerShell redirects output as UTF-16
	var f File
	if json.Unmarshal(text, &f) != nil { // the error could quote a part of the key
		return nil, errors.New("it is not a valid JSON object")
	}
	if f.Kind != fileKind {
		return nil, errors.New("its kind is not " + fileKind)
	}
	if err := CheckAddress(f.Address); err != nil {
		return nil, err
	}
	c := &Credential{Address: f.Address}
	var err error
	if c.pair, err = tls.X509KeyPair([]byte(f.Certificate), []byte(f.Key)); err != nil {
		return nil, err
	}
	block, _ := pem.Decode([]byte(f.CA))
	if block == nil {
		return nil, errors.New("it has no CA certificate")
	}
	if c.ca, err = x509.ParseCertificate(block.Bytes); err != nil {
		return nil, err
	}
	if c.pair.Leaf.CheckSignatureFrom(c.ca) != nil {
		return nil, errors.New("its certificate is not signed by its CA")
	}
	return c, nil
}

// CheckAddress rejects anything but HOST:PORT.
func CheckAddress(address string) error {
	host, port, err := net.SplitHostPort(address)
	if n, portErr := strconv.ParseUint(port, 10, 16); err != nil || portErr != nil || n == 0 || host == "" {
		return fmt.Errorf("address %.300q is not HOST:PORT", address)
	}
	return nil
}
