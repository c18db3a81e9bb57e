package cni

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
)

// A configuration list is edited as text, not decoded and encoded again. Unknown fields and formatting are kept, and
// removing the entry restores the original bytes without a backup file that could become stale.

// entry is the plugin's element in a configuration list.
type entry struct {
	Type   string `json:"type"`
	Socket string `json:"socket"`
	// Capabilities requests the pod's DNS servers from the runtime.
	Capabilities map[string]bool `json:"capabilities"`
}

// element is one plugin of a configuration list, at the byte offsets [start, end).
type element struct {
	start, end int
	entry
}

// elements returns the plugins of a configuration list.
func elements(list []byte) ([]element, error) {
	if !json.Valid(list) {
		return nil, errors.New("the file is not valid JSON")
	}
	decoder := json.NewDecoder(bytes.NewReader(list))
	if token, _ := decoder.Token(); token != json.Delim('{') {
		return nil, errors.New("the file is not a JSON object")
	}
	var found []element
	for decoder.More() {
		key, err := decoder.Token()
		if err != nil {
			return nil, err
		}
		var value json.RawMessage
		if err := decoder.Decode(&value); err != nil {
			return nil, err
		}
		if key == "plugins" { // the last of duplicate keys applies, as in libcni
			if found, err = arrayElements(value, int(decoder.InputOffset())-len(value)); err != nil {
				return nil, err
			}
		}
	}
	return found, nil
}

// arrayElements returns the elements of a JSON array that starts at offset.
func arrayElements(array []byte, offset int) ([]element, error) {
	decoder := json.NewDecoder(bytes.NewReader(array))
	if token, _ := decoder.Token(); token != json.Delim('[') {
		return nil, errors.New(`"plugins" is not a list`)
	}
	var found []element
	for decoder.More() {
		var value json.RawMessage
		if err := decoder.Decode(&value); err != nil {
			return nil, err
		}
		e := element{end: offset + int(decoder.InputOffset())}
		e.start = e.end - len(value)
		_ = json.Unmarshal(value, &e.entry) // another plugin may use the same field names with other types
		found = append(found, e)
	}
	return found, nil
}

func (e element) ours() bool { return e.Type == PluginType }

// withEntry returns the list with exactly one copy of want. It leaves an entry that other plugins follow in place:
// two installers that both insist on the last position would rewrite the file forever.
func withEntry(list []byte, want entry) ([]byte, error) {
	all, err := elements(list)
	if err != nil {
		return nil, err
	}
	own := slices.DeleteFunc(all, func(e element) bool { return !e.ours() })
	if len(own) == 1 && reflect.DeepEqual(own[0].entry, want) {
		return list, nil
	}
	list = withoutEntry(list)
	if all, err = elements(list); err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, errors.New(`the file has no "plugins" list to append to`)
	}
	text, err := json.Marshal(want)
	if err != nil {
		return nil, err
	}
	end := all[len(all)-1].end
	return slices.Concat(list[:end], []byte(","), text, list[end:]), nil
}

// withoutEntry returns the list without the plugin's entries. It returns any other content unchanged.
func withoutEntry(list []byte) []byte {
	for {
		all, _ := elements(list)
		i := slices.IndexFunc(all, element.ours)
		if i < 0 {
			return list
		}
		from, to := all[i].start, all[i].end
		if i > 0 {
			from = all[i-1].end
		} else if len(all) > 1 {
			to = all[1].start
		}
		list = slices.Concat(list[:from], list[to:])
	}
}
