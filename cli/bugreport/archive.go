package bugreport

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/yamlstream"
)

// errUnparsable omits the parser's message, which may quote the content.
var errUnparsable = errors.New("omitted, because it cannot be parsed, and so cannot be redacted")

// write redacts the files and writes them as a compressed tar archive below the directory dir. It returns their number.
func (r *report) write(w io.Writer, dir string) (int, error) {
	for name, data := range r.files { // first, so that the secrets in configuration are known for all logs
		stripped, err := r.stripConfiguration(name, data)
		if err != nil {
			r.fail(name, err)
			delete(r.files, name)
			continue
		}
		r.files[name] = stripped
	}
	zipped := gzip.NewWriter(w)
	archive, now := tar.NewWriter(zipped), time.Now()
	count, size := 0, 0
	put := func(name string, data []byte) error {
		count++
		size += len(data)
		// Parts of a name come from servers. Rooting it removes any "..".
		header := &tar.Header{Name: dir + path.Clean("/"+name), Mode: 0o600, Size: int64(len(data)), ModTime: now}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		_, err := archive.Write(data)
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(r.files)) {
		data, err := r.redactText(name, r.files[name])
		if err == nil && size+len(data) > maxReport {
			err = errReportFull
		}
		if err != nil {
			r.fail(name, err)
		} else if err := put(name, data); err != nil {
			return 0, err
		}
	}
	slices.Sort(r.failures)
	var failures strings.Builder
	for _, failure := range r.failures {
		failures.WriteString(r.redactor.Text(failure) + "\n")
	}
	err := errors.Join(put("errors.txt", []byte(failures.String())), archive.Close(), zipped.Close())
	return count, err
}

// stripConfiguration removes user data from a document or an environment file. A document becomes JSON.
func (r *report) stripConfiguration(name string, data []byte) ([]byte, error) {
	switch path.Ext(name) {
	case ".conf":
		return []byte(r.stripEnvironment(string(data))), nil
	case ".yaml":
		var err error
		if data, err = yamlstream.ToJSON(data); err != nil {
			return nil, errUnparsable
		}
	case ".json":
	default:
		return data, nil
	}
	var document any
	if command.DecodeJSON(data, &document) != nil {
		return nil, errUnparsable
	}
	return json.Marshal(r.redactor.Document(document))
}

// stripEnvironment keeps the options of a systemd environment file, and only the names of other variables.
// It drops comments, which may hold earlier values.
func (r *report) stripEnvironment(file string) string {
	var out strings.Builder
	for line := range strings.Lines(strings.ReplaceAll(file, "\\\n", "")) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		value = strings.Trim(value, `"'`)
		switch {
		case name == "ISTHMUS_OPTIONS":
			out.WriteString(name + "=" + r.redactor.Options(value) + "\n")
		case value != "" && strings.Trim(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_") == "":
			r.redactor.Variable(name, value)
			out.WriteString(name + "=" + redactedMark + "\n")
		}
	}
	return out.String()
}

// redactText removes the known secrets and the forms of secrets from the result of stripConfiguration.
func (r *report) redactText(name string, data []byte) ([]byte, error) {
	if !isDocument(name) {
		return []byte(r.redactor.Text(string(data))), nil
	}
	var document any
	if command.DecodeJSON(data, &document) != nil {
		return nil, errUnparsable
	}
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", " ")
	if err := encoder.Encode(r.redactor.Strings(document)); err != nil {
		return nil, err
	}
	if path.Ext(name) == ".yaml" {
		return yaml.JSONToYAML(out.Bytes())
	}
	return out.Bytes(), nil
}
