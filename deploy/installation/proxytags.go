package installation

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// This file decides which proxy image a namespace gets, from the Helm value proxy.tags.

const (
	// others is the key for the namespaces that have no row.
	others = "*"
	// systemNamespace has the chart's own proxies, which upgrade with the control plane.
	systemNamespace = "isthmus-system"
)

var (
	namespacePattern = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)
	// referencePattern matches TAG, TAG@DIGEST and DIGEST. None of them can change the repository.
	referencePattern = regexp.MustCompile(`^(\w[\w.-]{0,127}|(\w[\w.-]{0,127}@)?sha256:[0-9a-f]{64})$`)
)

// ProxyPins are the rows of proxy.tags. A nil *Pins has none.
type ProxyPins struct {
	tags    map[string]string // an empty tag exempts the namespace from "*"
	invalid map[string]string // why a row is ignored
}

// UnmarshalJSON reads the Helm value. An invalid row is no error, because the other rows must work.
func (p *ProxyPins) UnmarshalJSON(text []byte) error {
	var rows map[string]any
	if err := json.Unmarshal(text, &rows); err != nil {
		return fmt.Errorf("proxy.tags: %w", err)
	}
	p.tags, p.invalid = map[string]string{}, map[string]string{}
	for namespace, value := range rows {
		tag, isText := value.(string)
		var why string
		switch {
		case namespace == systemNamespace:
			why = "its proxies always have the control plane's version"
		case namespace != others && !namespacePattern.MatchString(namespace):
			why = `the key must be the name of a namespace, or "*"`
		case !isText:
			why = fmt.Sprintf("the tag was read as %.40s, which is not a string; put it in quotes, or use --set-string", fmt.Sprint(value))
		case tag != "" && !referencePattern.MatchString(tag):
			why = fmt.Sprintf("%.80q is not an image tag; write TAG or TAG@sha256:DIGEST, without a repository", tag)
		default:
			p.tags[namespace] = tag
			continue
		}
		p.invalid[namespace] = fmt.Sprintf("proxy.tags[%.63q] is ignored: %s", namespace, why)
	}
	return nil
}

// ProxyPinsFromArgs returns the default proxy image and the pins in the arguments of a control plane.
func ProxyPinsFromArgs(args []string) (image string, pins *ProxyPins) {
	var settings struct{ Tags *ProxyPins }
	for _, arg := range args {
		if value, ok := strings.CutPrefix(arg, "--proxy-image="); ok {
			image = value
		} else if value, ok := strings.CutPrefix(arg, "--injection="); ok {
			_ = json.Unmarshal([]byte(value), &settings) // a control plane with invalid settings does not start
		}
	}
	return image, settings.Tags
}

// Rows returns the valid rows.
func (p *ProxyPins) Rows() map[string]string {
	if p == nil {
		return nil
	}
	return maps.Clone(p.tags)
}

// Problems describes the invalid rows.
func (p *ProxyPins) Problems() []string {
	if p == nil {
		return nil
	}
	return slices.Sorted(maps.Values(p.invalid))
}

// Warning returns why a pod may not get the intended image, or "". The namespace is empty for a manifest that names none.
func (p *ProxyPins) Warning(namespace string) string {
	if p == nil {
		return ""
	}
	if _, valid := p.tags[namespace]; valid {
		return ""
	}
	if _, general := p.tags[others]; namespace == "" && (len(p.tags) > 1 || len(p.tags) == 1 && !general) {
		return "the namespace is unknown, so its row in proxy.tags cannot apply; set metadata.namespace, or pass -n"
	}
	if why := p.invalid[namespace]; why != "" {
		return why
	}
	return p.invalid[others]
}

// Tag returns the tag to which a namespace is pinned, or "".
func (p *ProxyPins) Tag(namespace string) string {
	if p == nil || namespace == systemNamespace {
		return ""
	}
	if tag, listed := p.tags[namespace]; listed {
		return tag
	}
	return p.tags[others]
}

// Image returns the proxy image of a namespace, given the default one.
func (p *ProxyPins) Image(image, namespace string) string {
	repository, _, _ := split(image)
	switch tag := p.Tag(namespace); {
	case tag == "" || image == "":
		return image
	case strings.HasPrefix(tag, "sha256:"):
		return repository + "@" + tag
	default:
		return repository + ":" + tag
	}
}

// SatisfiesPin reports whether a pod's image is the wanted one. Other webhooks may have moved it to a mirror, or added a digest.
func SatisfiesPin(image, wanted string) bool {
	_, tag, digest := split(image)
	_, wantedTag, wantedDigest := split(wanted)
	if wantedDigest != "" {
		return digest == wantedDigest
	}
	return tag == wantedTag
}

func split(image string) (repository, tag, digest string) {
	repository, digest, _ = strings.Cut(image, "@")
	if colon := strings.LastIndex(repository, ":"); colon > strings.LastIndex(repository, "/") {
		return repository[:colon], repository[colon+1:], digest
	}
	return repository, "", digest
}
